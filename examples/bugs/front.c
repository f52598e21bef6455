// A server in front of the store on m1, which is wal.c. Usage: front VARIANT bug|fixed NODE
#include "protocol.h"

#include <stdarg.h>

static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;
static int store = -1;
static int node;
// The leader's lease, and what it has read or written under that.
static long token;
static double valid_until;
static long cache[KEYS];
static bool is_cached[KEYS];

// Returns whether the store has carried out the request.
static bool ask(char *reply, const char *format, ...) {
    char request[100];
    va_list values;
    va_start(values, format);
    vsnprintf(request, sizeof request, format, values);
    va_end(values);
    if (store < 0) store = dial(1, 500);
    if (send_line(store, request) && receive_line(store, reply)) return strncmp(reply, "\"ok\"", 4) == 0;
    close(store);
    store = -1;
    strcpy(reply, "\"unknown\":\"the store does not reply\"");
    return false;
}

static long value_of(const char *reply) { return atol(reply + strlen("\"ok\":")); }

static long take_lock(char *reply) {
    for (int attempt = 0; attempt < 20 && ask(reply, "lease %d 0", node); attempt++) {
        if (value_of(reply) != 0) return value_of(reply);
        usleep(10000);
    }
    return 0;
}

// Changes a register under the store's lease.
static void handle_with_lock(const char *request, char *reply) {
    if (strcmp(request, "\"read\":null") == 0) {
        ask(reply, "%s", request);
        return;
    }
    long lock = take_lock(reply);
    if (lock == 0) {
        strcpy(reply, "\"fail\":\"no lock\"");
        return;
    }
    long expected = 0;
    long value = 0;
    if (sscanf(request, "\"write\":%ld", &value) == 1) {
        ask(reply, "fenced 0 %ld %ld", value, lock);
    } else if (ask(reply, "\"get\":0")) {
        sscanf(request, "\"cas\":[%ld,%ld]", &expected, &value);
        if (expected == 0 || value_of(reply) != expected) {
            reply_flag(reply, false);
        } else {
            usleep(20000);
            if (ask(reply, "fenced 0 %ld %ld", value, lock)) reply_flag(reply, true);
        }
    }
    char ignored[LINE_BYTES];
    ask(ignored, "release %ld", lock);
}

static double lease_clock(void) { return seconds_on(has_bug("wall-clock-lease") ? CLOCK_REALTIME : CLOCK_BOOTTIME); }

// A leader trusts only the first of its lease's two seconds, because clocks drift.
static void *keep_lease(void *unused) {
    char reply[LINE_BYTES];
    for (;; usleep(100000)) {
        pthread_mutex_lock(&mutex);
        double asked_at = lease_clock();
        bool is_due = token == 0 || valid_until - asked_at < 0.6;
        if (is_due && ask(reply, "lease %d %ld", node, token)) {
            if (value_of(reply) != token) memset(is_cached, 0, sizeof is_cached);
            token = value_of(reply);
            valid_until = asked_at + 1;
        }
        pthread_mutex_unlock(&mutex);
    }
    return unused;
}

// The holder of the lease serves reads from its cache.
static void handle_as_leader(const char *request, char *reply) {
    long key = 0;
    long value;
    if (token == 0 || (valid_until < lease_clock() && !has_bug("stale-leader"))) {
        strcpy(reply, "\"fail\":\"not the leader\"");
    } else if (sscanf(request, "\"put\":[%ld,%ld]", &key, &value) == 2) {
        is_cached[key] = ask(reply, "fenced %ld %ld %ld", key, value, token);
        cache[key] = value;
        // A write without a reply may still arrive. A new token fences it.
        if (!is_cached[key] && (!has_bug("stale-leader") || strstr(reply, "fail"))) token = 0;
    } else if (sscanf(request, "\"get\":%ld", &key) == 1 && is_cached[key]) {
        reply_value(reply, cache[key]);
    } else {
        is_cached[key] = ask(reply, "%s", request);
        cache[key] = value_of(reply);
    }
}

static void handle(const char *request, char *reply) {
    pthread_mutex_lock(&mutex);
    if (is_variant("retry-twice")) {
        if (!ask(reply, "%s", request)) ask(reply, "%s", request);
    } else if (is_variant("unfenced-lock")) {
        handle_with_lock(request, reply);
    } else {
        handle_as_leader(request, reply);
    }
    pthread_mutex_unlock(&mutex);
}

int main(int count, char **arguments) {
    if (count != 4) return 2;
    choose_variant(arguments);
    node = atoi(arguments[3]);
    pthread_t thread;
    if (is_variant("stale-leader") || is_variant("wall-clock-lease")) pthread_create(&thread, NULL, keep_lease, NULL);
    serve(handle, false);
}
