// A register that aborts after four rare events in order, and its client. The argument selects the events:
//   phase    four restarts, each in its own twelfth of a second
//   fragile  a pause, a restart, a pause and a restart, each at a rare time; a step is undone after 3 s without the next
//   lines    four restarts, each of a rare length; the steps share their code, and only their log lines differ
//   sound    those of `phase`, but it goes on
#include <assert.h>
#include <fcntl.h>
#include <netinet/in.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

static struct sockaddr_in address = {.sin_family = AF_INET};
static char line[256];
static struct { long step, stepped_ms, alive_ms, value; } state;
static int file;
static const char *kind;

static int client(void) {
    FILE *server = 0;
    for (long id; fgets(line, sizeof line, stdin); fflush(stdout)) {
        if (sscanf(line, "{\"id\":%ld", &id) && strstr(line, "connect")) {
            if (server) fclose(server);
            server = fdopen(socket(AF_INET, SOCK_STREAM, 0), "r");
            address.sin_addr.s_addr = htonl(0x0a000001);
            int failed = connect(fileno(server), (void *)&address, sizeof address);
            printf("{\"id\":%ld,\"%s\":null}\n", id, failed ? "fail" : "ok");
        } else if (send(fileno(server), line, strlen(line), MSG_NOSIGNAL) > 0 && fgets(line, sizeof line, server)) {
            printf("{\"id\":%ld,\"ok\":%s}\n", id, strtok(line, "\n"));
        } else {
            printf("{\"id\":%ld,\"unknown\":\"closed\"}\n", id);
        }
    }
    return 0;
}

static long now_ms(void) {
    struct timespec now;
    clock_gettime(CLOCK_REALTIME, &now);
    return now.tv_sec * 1000 + now.tv_nsec / 1000000;
}

static void save(void) {
    state.alive_ms = now_ms();
    assert(pwrite(file, &state, sizeof state, 0) > 0 && !fdatasync(file));
}

static void advance(void) {
    state.stepped_ms = now_ms();
    if (++state.step == 4 && strcmp(kind, "sound")) abort();
    save();
}

__attribute__((noinline)) void step_1(void) { advance(); }
__attribute__((noinline)) void step_2(void) { advance(); }
__attribute__((noinline)) void step_3(void) { advance(); }
__attribute__((noinline)) void step_4(void) { advance(); }
__attribute__((noinline)) void never_called(void) { puts("never"); }

static void after_outage(int is_pause) {
    static void (*const steps[])(void) = {step_1, step_2, step_3, step_4};
    static const char *const lines[] = {"repairing", "the repair was cut short", "falling back", "using the old copy"};
    if (state.step == 4) return;
    if (!strcmp(kind, "fragile")) {
        state.step *= now_ms() < state.stepped_ms + 3000;
        if (is_pause == (state.step % 2 == 0) && now_ms() % 8 == state.step) steps[state.step]();
    } else if (!strcmp(kind, "lines")) {
        if (!is_pause && (now_ms() - state.alive_ms) % 12 == 2 * state.step) dprintf(1, "%s\n", lines[state.step]), advance();
    } else if (!is_pause && now_ms() % 1000 * 12 / 1000 == 5 * state.step % 12) {
        steps[state.step]();
    }
}

static int read_line(int peer) {
    memset(line, 0, sizeof line);
    while (!strchr(line, '\n') && read(peer, line + strlen(line), 99) > 0) {}
    return strchr(line, '\n') != 0;
}

static void answer(int peer) {
    char *cas = strstr(line, "\"cas\":["), *write = strstr(line, "\"write\":"), text[32] = "null\n";
    // Zero stands for no value.
    int swaps = cas && state.value == atol(cas + 7) + 1;
    if (swaps || write) state.value = atol(write ? write + 8 : strchr(cas, ',') + 1) + 1, save();
    if (cas) strcpy(text, swaps ? "true\n" : "false\n");
    else if (!write && state.value) sprintf(text, "%ld\n", state.value - 1);
    send(peer, text, strlen(text), MSG_NOSIGNAL);
}

int main(int count, char **words) {
    address.sin_port = htons(7000);
    if (!strcmp(kind = words[1], "client")) return client();
    file = open("state", O_CREAT | O_RDWR, 0644);
    if (pread(file, &state, sizeof state, 0) > 0) after_outage(0);
    save(), fsync(open(".", O_RDONLY));
    struct pollfd all[256] = {{socket(AF_INET, SOCK_STREAM, 0), POLLIN}};
    setsockopt(all[0].fd, SOL_SOCKET, SO_REUSEADDR, &(int){1}, sizeof(int));
    assert(!bind(all[0].fd, (void *)&address, sizeof address) && !listen(all[0].fd, 9));
    for (int used = 1;;) {
        long before_ms = now_ms();
        poll(all, used, 50);
        if (now_ms() > before_ms + 70) after_outage(1);
        for (int at = 1; at < used; at++) {
            if (!all[at].revents) continue;
            if (read_line(all[at].fd)) answer(all[at].fd);
            else close(all[at].fd), all[at--] = all[--used];
        }
        if (all[0].revents) all[used++] = (struct pollfd){accept(all[0].fd, 0, 0), POLLIN};
    }
}
