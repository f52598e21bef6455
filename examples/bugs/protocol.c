#include "protocol.h"

#include <arpa/inet.h>

static const char *variant = "";
static bool is_fixed;
static Handler *handle;

void choose_variant(char **arguments) {
    variant = arguments[1];
    is_fixed = strcmp(arguments[2], "fixed") == 0;
}

bool is_variant(const char *name) { return strcmp(variant, name) == 0; }

bool has_bug(const char *name) { return is_variant(name) && !is_fixed; }

void die(const char *action) {
    fprintf(stderr, "fatal: %s: %s\n", action, strerror(errno));
    _exit(1);
}

double seconds_on(clockid_t clock) {
    struct timespec time;
    clock_gettime(clock, &time);
    return time.tv_sec + time.tv_nsec / 1e9;
}

void sync_directory(void) {
    int directory = open(".", O_RDONLY);
    if (directory < 0 || fsync(directory) != 0) die("sync of the directory");
    close(directory);
}

int dial(int node, int timeout_ms) {
    int connection = socket(AF_INET, SOCK_STREAM, 0);
    struct timeval timeout = {timeout_ms / 1000, timeout_ms % 1000 * 1000};
    setsockopt(connection, SOL_SOCKET, SO_RCVTIMEO, &timeout, sizeof timeout);
    setsockopt(connection, SOL_SOCKET, SO_SNDTIMEO, &timeout, sizeof timeout);
    // Node N has the address 10.0.0.N.
    struct sockaddr_in address = {AF_INET, htons(PORT), {htonl(0x0a000000 + node)}, {0}};
    if (connect(connection, (struct sockaddr *)&address, sizeof address) == 0) return connection;
    close(connection);
    return -1;
}

bool send_line(int connection, const char *text) {
    char line[LINE_BYTES];
    int length = snprintf(line, sizeof line, "%s\n", text);
    for (int sent = 0; sent < length;) {
        int count = send(connection, line + sent, length - sent, MSG_NOSIGNAL);
        if (count < 0 && errno != EINTR) return false;
        if (count > 0) sent += count;
    }
    return true;
}

bool receive_line(int connection, char *line) {
    for (int length = 0;;) {
        int count = read(connection, line + length, LINE_BYTES - 1 - length);
        if (count < 0 && errno == EINTR && !has_bug("eintr")) continue;
        if (count <= 0) return false;
        length += count;
        line[length] = 0;
        if (line[length - 1] == '\n' || has_bug("short-read")) {
            line[strcspn(line, "\n")] = 0;
            return true;
        }
    }
}

static void *serve_connection(void *argument) {
    int connection = (long)argument;
    char request[LINE_BYTES];
    char reply[LINE_BYTES];
    sigset_t none;
    sigemptyset(&none);
    pthread_sigmask(SIG_SETMASK, &none, NULL);
    while (receive_line(connection, request)) {
        handle(request, reply);
        if (!send_line(connection, reply)) break;
    }
    close(connection);
    return NULL;
}

void serve(Handler *handler, bool forks) {
    handle = handler;
    int listener = socket(AF_INET, SOCK_STREAM, 0);
    setsockopt(listener, SOL_SOCKET, SO_REUSEADDR, &(int){1}, sizeof(int));
    struct sockaddr_in address = {AF_INET, htons(PORT), {INADDR_ANY}, {0}};
    if (bind(listener, (struct sockaddr *)&address, sizeof address) != 0) die("bind");
    if (listen(listener, 64) != 0) die("listen");
    signal(SIGCHLD, SIG_IGN);
    for (;;) {
        long connection = accept(listener, NULL, NULL);
        if (connection < 0) continue;
        if (!forks) {
            pthread_t thread;
            pthread_create(&thread, NULL, serve_connection, (void *)connection);
            pthread_detach(thread);
        } else if (fork() == 0) {
            close(listener);
            serve_connection((void *)connection);
            _exit(0);
        } else {
            close(connection);
        }
    }
}

void reply_value(char *reply, long value) {
    if (value == 0) {
        strcpy(reply, "\"ok\":null");
    } else {
        sprintf(reply, "\"ok\":%ld", value);
    }
}

void reply_flag(char *reply, bool flag) { sprintf(reply, "\"ok\":%s", flag ? "true" : "false"); }
