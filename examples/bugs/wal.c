// A store with a write-ahead log. It also grants one lease, with a fencing token. Usage: wal VARIANT bug|fixed
#include "protocol.h"

#include <sys/time.h>

enum { LOG_KEY = -1, TOKEN_KEY = KEYS - 1, LEASE_SECONDS = 2, RECORDS_MAX = 100000 };

typedef struct {
    long key, value, checksum;
} Record;

static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;
static int wal;
static long values[KEYS];
static long entries[RECORDS_MAX];
static int entry_count;
static long lease_holder;
static double lease_expiry;

static long checksum(Record record) { return (record.key * 1000003UL + record.value) * 2654435761UL + 7; }

static void apply(Record record) {
    if (record.key == LOG_KEY) {
        entries[entry_count++] = record.value;
    } else {
        values[record.key] = record.value;
    }
}

static void append(const void *bytes, size_t length, bool trusts_first_write) {
    for (size_t written = 0; written < length;) {
        ssize_t count = write(wal, (const char *)bytes + written, length - written);
        if (count < 0) die("write");
        written = trusts_first_write ? length : written + count;
    }
}

static void commit(long key, long value) {
    Record record = {key, value, 0};
    record.checksum = checksum(record);
    append(&record, sizeof record, has_bug("short-write"));
    // Linux reports a failed writeback once, so a second sync succeeds without the data.
    bool is_synced = fdatasync(wal) == 0 || (has_bug("fsync-retry") && fdatasync(wal) == 0);
    if (!is_synced) die("fdatasync");
    apply(record);
}

// Copies the intact records, so that none exists only in the page cache.
static void recover(void) {
    static Record records[RECORDS_MAX];
    int old = open("wal", O_RDONLY);
    ssize_t length = old < 0 ? (errno == ENOENT ? 0 : -1) : read(old, records, sizeof records);
    if (length < 0) die("read");
    size_t intact = 0;
    while (intact < length / sizeof(Record) && records[intact].checksum == checksum(records[intact])) {
        apply(records[intact++]);
    }
    const char *name = has_bug("recovery-in-place") ? "wal" : "wal.new";
    wal = open(name, O_WRONLY | O_CREAT | O_TRUNC, 0644);
    if (wal < 0) die("open");
    append(records, intact * sizeof(Record), false);
    if (fsync(wal) != 0 || rename(name, "wal") != 0) die("recovery");
    sync_directory();
}

static void count_under_both_locks(bool is_reversed) {
    static pthread_mutex_t locks[] = {PTHREAD_MUTEX_INITIALIZER, PTHREAD_MUTEX_INITIALIZER};
    pthread_mutex_lock(&locks[is_reversed]);
    fputs("counting\n", stderr);
    pthread_mutex_lock(&locks[!is_reversed]);
    pthread_mutex_unlock(&locks[0]);
    pthread_mutex_unlock(&locks[1]);
}

static void *keep_statistics(void *unused) {
    for (;;) {
        usleep(50000);
        count_under_both_locks(has_bug("lock-order"));
    }
    return unused;
}

static bool handle_keys(const char *request, char *reply) {
    long key, value, expected;
    if (sscanf(request, "\"put\":[%ld,%ld]", &key, &value) == 2) {
        commit(key, value);
        reply_value(reply, 0);
    } else if (sscanf(request, "\"get\":%ld", &key) == 1) {
        reply_value(reply, values[key]);
    } else if (sscanf(request, "\"write\":%ld", &value) == 1) {
        commit(0, value);
        reply_value(reply, 0);
    } else if (sscanf(request, "\"cas\":[%ld,%ld]", &expected, &value) == 2) {
        bool is_equal = expected != 0 && values[0] == expected;
        if (has_bug("thread-race")) {
            pthread_mutex_unlock(&mutex);
            pthread_mutex_lock(&mutex);
        }
        if (is_equal) commit(0, value);
        reply_flag(reply, is_equal);
    } else if (strcmp(request, "\"read\":null") == 0) {
        reply_value(reply, values[0]);
    } else {
        return false;
    }
    return true;
}

static bool handle_log(const char *request, char *reply) {
    long value;
    if (sscanf(request, "\"append\":%ld", &value) == 1) {
        bool is_repeat = false;
        for (int index = 0; index < entry_count; index++) is_repeat |= entries[index] == value;
        if (!is_repeat || has_bug("retry-twice")) commit(LOG_KEY, value);
        reply_value(reply, 0);
    } else if (strcmp(request, "\"read\":null") == 0) {
        reply += sprintf(reply, "\"ok\":[");
        for (int index = 0; index < entry_count; index++) {
            reply += sprintf(reply, index == 0 ? "%ld" : ",%ld", entries[index]);
        }
        strcpy(reply, "]");
    } else {
        return false;
    }
    return true;
}

// Returns the token, or 0 if another node holds the lease.
static long grant_lease(long node, long token) {
    if (lease_holder != node && seconds_on(CLOCK_MONOTONIC) < lease_expiry) return 0;
    bool is_renewal = lease_holder == node && token != 0 && token == values[TOKEN_KEY];
    if (!is_renewal) commit(TOKEN_KEY, values[TOKEN_KEY] + 1);
    lease_holder = node;
    lease_expiry = seconds_on(CLOCK_MONOTONIC) + LEASE_SECONDS;
    return values[TOKEN_KEY];
}

static bool handle_lease(const char *request, char *reply) {
    long node, token, key, value;
    if (sscanf(request, "lease %ld %ld", &node, &token) == 2) {
        reply_value(reply, grant_lease(node, token));
    } else if (sscanf(request, "release %ld", &token) == 1) {
        if (token == values[TOKEN_KEY]) lease_holder = lease_expiry = 0;
        reply_value(reply, 0);
    } else if (sscanf(request, "fenced %ld %ld %ld", &key, &value, &token) != 3) {
        return false;
    } else if (token == values[TOKEN_KEY] || has_bug("unfenced-lock") || has_bug("wall-clock-lease")) {
        commit(key, value);
        reply_value(reply, 0);
    } else {
        strcpy(reply, "\"fail\":\"the lease has ended\"");
    }
    return true;
}

static void handle(const char *request, char *reply) {
    if (is_variant("lock-order")) count_under_both_locks(false);
    pthread_mutex_lock(&mutex);
    bool is_known = is_variant("retry-twice") ? handle_log(request, reply) : handle_keys(request, reply);
    if (!is_known && !handle_lease(request, reply)) strcpy(reply, "\"unknown\":\"bad request\"");
    pthread_mutex_unlock(&mutex);
}

static void ignore(int signal) { (void)signal; }

// Only the threads of connections unblock the signal.
static void start_timer(void) {
    sigset_t alarm;
    sigemptyset(&alarm);
    sigaddset(&alarm, SIGALRM);
    pthread_sigmask(SIG_BLOCK, &alarm, NULL);
    sigaction(SIGALRM, &(struct sigaction){.sa_handler = ignore}, NULL);
    setitimer(ITIMER_REAL, &(struct itimerval){{0, 100000}, {0, 100000}}, NULL);
}

int main(int count, char **arguments) {
    if (count != 3) return 2;
    choose_variant(arguments);
    recover();
    // The holder from before the restart may still trust its lease.
    if (values[TOKEN_KEY] != 0) lease_expiry = seconds_on(CLOCK_MONOTONIC) + LEASE_SECONDS;
    pthread_t thread;
    if (is_variant("lock-order")) pthread_create(&thread, NULL, keep_statistics, NULL);
    if (is_variant("eintr")) start_timer();
    serve(handle, false);
}
