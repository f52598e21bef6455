// A store for every built-in model, with one flaw at a time, and its client. Run it only in the simulator.
//
//   toy MODEL FLAW NODE [FILE]   Node 1 keeps the data in a log, and the others pass their requests on to it.
//   toy                          The client. It passes each request to the first node of `connect`.
#define _GNU_SOURCE
#include <arpa/inet.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/time.h>
#include <time.h>
#include <unistd.h>

enum { PORT = 26000, LINE = 1 << 17, ENTRIES = 1 << 15, KEYS = 64, LEASE_SECONDS = 3 };
// The key whose value is the number of dequeued values.
enum { TAKEN = -1 };

typedef struct { long key, value; } Entry;
typedef struct { long polled[KEYS], token; } Session;

static const char *model, *flaw;
static int node, log_file;
static bool has_restarted;
static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;
// All data follows from the entries.
static Entry entries[ENTRIES];
static long count;
static Session *owner;
static double granted_at;

static bool is_model(const char *name) { return strcmp(model, name) == 0; }
static bool has_flaw(const char *name) { return strcmp(flaw, name) == 0; }
static bool has_late_flaw(const char *name) { return has_restarted && has_flaw(name); }

static double now(void) {
    struct timespec time;
    clock_gettime(CLOCK_MONOTONIC, &time);
    return time.tv_sec + time.tv_nsec / 1e9;
}

static void require(bool has_succeeded, const char *what) {
    if (has_succeeded) return;
    perror(what);
    _exit(1);
}

static int dial(int to, int timeout_ms) {
    int peer = socket(AF_INET, SOCK_STREAM, 0);
    struct timeval timeout = {timeout_ms / 1000, timeout_ms % 1000 * 1000};
    setsockopt(peer, SOL_SOCKET, SO_RCVTIMEO, &timeout, sizeof timeout);
    setsockopt(peer, SOL_SOCKET, SO_SNDTIMEO, &timeout, sizeof timeout);
    struct sockaddr_in address = {AF_INET, htons(PORT), {htonl(0x0a000000 + to)}};
    if (connect(peer, (void *)&address, sizeof address) == 0) return peer;
    close(peer);
    return -1;
}

static bool send_line(int peer, char *text) {
    long length = strlen(text), sent = 0, step = 1;
    text[length] = '\n';
    while (sent <= length && (step = send(peer, text + sent, length + 1 - sent, MSG_NOSIGNAL)) > 0) sent += step;
    text[length] = 0;
    return step > 0;
}

static bool receive_line(int peer, char *line) {
    for (long length = 0, step; (step = read(peer, line + length, LINE - 1 - length)) > 0;) {
        length += step;
        if (line[length - 1] != '\n') continue;
        line[length - 1] = 0;
        return true;
    }
    return false;
}

static void add(long key, long value) {
    require(count < ENTRIES, "add");
    entries[count++] = (Entry){key, value};
}

// Writes the entries from `first` on as one line, so that they are atomic.
static void persist(long first) {
    if (first == count || has_flaw("forgets")) return;
    char line[2048], *end = line;
    for (long i = first; i < count; i++)
        end += sprintf(end, "%ld %ld%c", entries[i].key, entries[i].value, i + 1 < count ? ' ' : '\n');
    require(write(log_file, line, end - line) == end - line, "write");
    require(has_flaw("no-sync") || fdatasync(log_file) == 0, "fdatasync");
}

static void recover(const char *path) {
    static char text[ENTRIES * 24];
    has_restarted = access(path, F_OK) == 0;
    log_file = open(path, O_RDWR | O_CREAT | O_APPEND, 0644);
    require(log_file >= 0 && read(log_file, text, sizeof text - 1) >= 0, "read");
    char *last = strrchr(text, '\n');
    if (last && has_flaw("drops-last")) last = memrchr(text, '\n', last - text);
    *(last ? last + 1 : text) = 0;
    require(!ftruncate(log_file, strlen(text)) && !fsync(log_file) && !fsync(open(".", O_RDONLY)), "recover");
    for (char *at = text; *at; at++) {
        while (*at != '\n') {
            long key = strtol(at, &at, 10);
            add(key, strtol(at, &at, 10));
        }
    }
}

// Returns the number of entries that a read sees.
static long visible(void) {
    static long cached;
    static double cached_at;
    if (!has_flaw("stale") || now() > cached_at + 0.5) {
        cached = count;
        cached_at = now();
    }
    return cached;
}

static long latest(long key, long end) {
    while (end-- > 0)
        if (entries[end].key == key) return entries[end].value;
    return 0;
}

static long size(long key, long end) {
    long total = 0;
    while (end-- > 0) total += entries[end].key == key;
    return total;
}

static long sum(long key, long end) {
    long total = 0;
    while (end-- > 0) total += entries[end].key == key ? entries[end].value : 0;
    return total;
}

// Each of these prints at `out`, and returns the new end. 0 stands for null.
static char *print_value(char *out, long value) {
    return value ? out + sprintf(out, "%ld", value) : stpcpy(out, "null");
}

// Turns the elements from `start` on, each with a comma in front, into a list.
static char *close_list(char *start, char *out) {
    *start = '[';
    return stpcpy(out == start ? out + 1 : out, "]");
}

static char *print_list(char *out, long key, long end, long skip) {
    char *start = out;
    for (long i = 0; i < end; i++)
        if (entries[i].key == key && skip-- <= 0) out += sprintf(out, ",%ld", entries[i].value);
    return close_list(start, out);
}

// Prints the records that the consumer has not polled yet, or all if there is none.
static void print_records(char *out, Session *consumer) {
    char *start = out;
    long offsets[KEYS] = {0}, end = consumer && has_late_flaw("starves") ? 0 : visible();
    for (long i = 0; i < end; i++) {
        long key = entries[i].key, offset = offsets[key]++;
        if (consumer && offset < consumer->polled[key]) continue;
        out += sprintf(out, ",[%ld,%ld,%ld]", key, offset, entries[i].value);
        if (consumer) consumer->polled[key] = offset + 1;
    }
    close_list(start, out);
}

static void print_all(char *out) {
    long end = visible();
    if (is_model("register")) {
        print_value(out, latest(0, end));
    } else if (is_model("counter")) {
        sprintf(out, "%ld", sum(0, end));
    } else if (is_model("kafka")) {
        print_records(out, NULL);
    } else if (is_model("bank")) {
        char *start = out;
        for (long account = 0; account < 5; account++) out += sprintf(out, ",%ld", 100 + sum(account, end));
        close_list(start, out);
    } else {
        print_list(out, 0, end, 0);
    }
}

static void transact(const char *steps, bool writes, char *out) {
    char verb[16], *start = out;
    long key, value, seen = visible();
    for (; (steps = strstr(steps, "[\"")) && sscanf(steps, "[\"%15[a-z]\",%ld,%ld", verb, &key, &value) >= 2; steps++) {
        out += sprintf(out, ",[\"%s\",%ld,", verb, key);
        if (*verb != 'r') {
            add(key, value);
            out = print_value(out, value);
        } else if (is_model("list-append")) {
            out = print_list(out, key, writes ? count : seen, 0);
        } else {
            out = print_value(out, latest(key, writes ? count : seen));
        }
        *out++ = ']';
    }
    close_list(start, out);
}

static long acquire(Session *session) {
    bool is_held = owner && now() < granted_at + LEASE_SECONDS;
    if (is_held && owner == session) return session->token;
    if ((is_held && !has_flaw("no-exclusion")) || has_late_flaw("starves")) return 0;
    add(0, session->token = latest(0, count) + 1);
    owner = session;
    granted_at = now();
    return session->token;
}

static long dequeue(void) {
    long taken = latest(TAKEN, count), skip = taken, end = has_late_flaw("starves") ? 0 : visible();
    for (long i = 0; i < end; i++) {
        if (entries[i].key != 0 || skip-- != 0) continue;
        add(TAKEN, taken + 1);
        return entries[i].value;
    }
    return 0;
}

static long field(const char *request, const char *name) { return atol(strchr(strstr(request, name), ':') + 1); }

static bool is_write(const char *request) {
    if (strstr(request, "\"txn\"")) return strstr(request, "\"w\"") || strstr(request, "\"append\"");
    return !strstr(request, "\"get\"") && !strstr(request, "\"read\"") && !strstr(request, "\"poll\"");
}

static void apply(Session *session, const char *request, char *out) {
    char verb[16];
    const char *argument = strchr(request, ':') + 1;
    long first = 0, second = 0;
    sscanf(request, "\"%15[a-z]", verb);
    sscanf(argument + (*argument == '['), "%ld,%ld", &first, &second);
    print_value(out, 0);
#define IS(name) (strcmp(verb, name) == 0)
    if (IS("put")) add(first, second);
    if (IS("write") || IS("append") || IS("add") || IS("enqueue")) add(0, first);
    if (IS("get")) print_value(out, latest(first, visible()));
    if (IS("read")) print_all(out);
    if (IS("poll")) print_records(out, session);
    if (IS("txn")) transact(argument, is_write(request), out);
    if (IS("acquire")) print_value(out, acquire(session));
    if (IS("release") && owner == session) owner = NULL;
    if (IS("dequeue")) print_value(out, dequeue());
    if (IS("cas")) {
        bool matches = first && latest(0, count) == first;
        strcpy(out, matches ? "true" : "false");
        if (matches) add(0, second);
    }
    if (IS("send")) {
        sprintf(out, "%ld", size(first, count));
        add(first, second);
    }
    if (IS("transfer") && 100 + sum(field(request, "\"from"), count) >= field(request, "\"amount")) {
        add(field(request, "\"from"), -field(request, "\"amount"));
        add(field(request, "\"to"), field(request, "\"amount"));
    }
    if (IS("drain")) {
        print_list(out, 0, count, latest(TAKEN, count));
        add(TAKEN, size(0, count));
    }
}

// Applies a request, and then the flaws that undo, repeat or deny its entries.
static void handle(Session *session, const char *request, char *reply) {
    static long changes;
    long before = count;
    apply(session, request, stpcpy(reply, "\"ok\":"));
    bool is_struck = before < count && ++changes % 5 == 0;
    for (long i = before; i < count; i++) {
        if (entries[i].key != 1 || !has_late_flaw("one-key-read-only")) continue;
        strcpy(reply, "\"fail\":\"the key is read-only\"");
        count = before;
    }
    if (is_struck && has_flaw("loses")) count = before;
    if (is_struck && has_flaw("denies")) strcpy(reply, "\"fail\":\"aborted\"");
    if (is_struck && has_flaw("repeats"))
        for (long i = before, end = count; i < end; i++) add(entries[i].key, entries[i].value);
    persist(before);
}

// The nodes take turns to lead, and none serves during the first half of a term.
static long half_term(void) { return has_flaw("elections") ? now() * 2 : 1; }

static void *announce_terms(void *unused) {
    for (long announced = -1;; usleep(50000)) {
        long term = half_term() / 2;
        if (term != announced && term % 3 + 1 == node) dprintf(1, "became leader\n");
        announced = term;
        if (!has_flaw("elections")) return unused;
    }
}

// Returns the answer of a node that does not serve a request.
static const char *refusal(const char *request) {
    bool is_last = node == 3;
    if (has_late_flaw("errors") || (is_last && has_late_flaw("one-node-errors"))) return "\"unknown\":\"internal error\"";
    if (is_write(request) && (has_late_flaw("read-only") || (is_last && has_late_flaw("one-node-read-only"))))
        return "\"fail\":\"read-only\"";
    if (node != 1 && getenv("READ_REPLICAS") && is_write(request)) return "\"fail\":\"a replica\"";
    if (node != 1 && getenv("ONLY_LEADER")) return "\"unknown\":\"not the leader\"";
    return half_term() % 2 == 0 ? "\"unknown\":\"no leader\"" : NULL;
}

static void *serve(void *argument) {
    int client = (long)argument, store = -1;
    char *request = malloc(LINE), *reply = malloc(LINE);
    Session *session = calloc(1, sizeof *session);
    while (receive_line(client, request)) {
        if (node == 3 && has_late_flaw("one-node-hangs")) continue;
        const char *refused = refusal(request);
        if (refused) {
            strcpy(reply, refused);
        } else if (node == 1) {
            pthread_mutex_lock(&mutex);
            handle(session, request, reply);
            pthread_mutex_unlock(&mutex);
        } else {
            if (store < 0) store = dial(1, 300);
            if (!send_line(store, request) || !receive_line(store, reply)) break;
        }
        if (!send_line(client, reply)) break;
    }
    pthread_mutex_lock(&mutex);
    if (owner == session) owner = NULL;
    pthread_mutex_unlock(&mutex);
    close(client);
    close(store);
    free(request);
    free(reply);
    return NULL;
}

static int run_client(void) {
    static char line[LINE], reply[LINE];
    int server = -1, id, start, first;
    while (fgets(line, LINE, stdin) && sscanf(line, "{\"id\":%d,%n", &id, &start) == 1) {
        *strrchr(line, '}') = 0;
        if (sscanf(line + start, "\"connect\":[\"m%d", &first) == 1) {
            close(server);
            server = dial(first, 450);
            strcpy(reply, server < 0 ? "\"fail\":\"cannot connect\"" : "\"ok\":null");
        } else if (!send_line(server, line + start) || !receive_line(server, reply)) {
            strcpy(reply, "\"unknown\":\"no reply\"");
        }
        printf("{\"id\":%d,%s}\n", id, reply);
        fflush(stdout);
    }
    return 0;
}

int main(int words, char **word) {
    if (words == 1) return run_client();
    model = word[1];
    flaw = word[2];
    node = atoi(word[3]);
    recover(words > 4 ? word[4] : "log");
    while (has_late_flaw("stays-down")) pause();
    int listener = socket(AF_INET, SOCK_STREAM, 0), on = 1;
    setsockopt(listener, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on);
    struct sockaddr_in address = {AF_INET, htons(PORT)};
    require(bind(listener, (void *)&address, sizeof address) == 0 && listen(listener, 64) == 0, "listen");
    pthread_t thread;
    pthread_create(&thread, NULL, announce_terms, NULL);
    for (;;) {
        long client = accept(listener, NULL, NULL);
        if (client >= 0 && pthread_create(&thread, NULL, serve, (void *)client) == 0) pthread_detach(thread);
    }
}
