// A store with one file for each key, or one page of a mapped file. Usage: files VARIANT bug|fixed
#include "protocol.h"

#include <sys/file.h>
#include <sys/mman.h>

enum { PAGE_BYTES = 4096, PID_KEY = KEYS };

static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;
static char *pages;

static long *page_of(long key) { return (long *)(pages + key * PAGE_BYTES); }

static long load(long key) {
    if (pages) return *page_of(key);
    char name[32];
    char text[32] = "";
    sprintf(name, "%ld", key);
    int file = open(name, O_RDONLY);
    if (file < 0 && errno == ENOENT) return 0;
    if (file < 0 || read(file, text, sizeof text - 1) < 0) die("read");
    close(file);
    return atol(text);
}

static void save(long key, long value) {
    if (pages) {
        *page_of(key) = value;
        if (!has_bug("no-msync") && msync(page_of(key), PAGE_BYTES, MS_SYNC) != 0) die("msync");
        return;
    }
    char name[32];
    char text[32];
    sprintf(name, "%ld", key);
    int length = sprintf(text, "%ld", value);
    int file = open("new", O_WRONLY | O_CREAT | O_TRUNC, 0644);
    if (file < 0) die("open");
    for (int written = 0; written < length;) {
        int count = write(file, text + written, length - written);
        if (count < 0) die("write");
        written += count;
    }
    if (!has_bug("rename-no-fsync") && fsync(file) != 0) die("fsync");
    if (close(file) != 0 || rename("new", name) != 0) die("rename");
    if (!has_bug("no-directory-sync")) sync_directory();
}

static int open_lock(void) {
    int lock = open("/tmp/lock", O_RDWR | O_CREAT, 0644);
    if (lock < 0) die("open");
    return lock;
}

static void handle(const char *request, char *reply) {
    long key, value, expected;
    pthread_mutex_lock(&mutex);
    int lock = open_lock();
    long early_value = 0;
    if (has_bug("process-race")) {
        flock(lock, LOCK_SH);
        early_value = load(0);
    }
    flock(lock, LOCK_EX);
    // Another process may have ended between its rename and its sync.
    if (is_variant("process-race")) sync_directory();
    if (sscanf(request, "\"put\":[%ld,%ld]", &key, &value) == 2) {
        save(key, value);
        reply_value(reply, 0);
    } else if (sscanf(request, "\"get\":%ld", &key) == 1) {
        reply_value(reply, load(key));
    } else if (sscanf(request, "\"write\":%ld", &value) == 1) {
        save(0, value);
        reply_value(reply, 0);
    } else if (sscanf(request, "\"cas\":[%ld,%ld]", &expected, &value) == 2) {
        long current = has_bug("process-race") ? early_value : load(0);
        bool is_equal = expected != 0 && current == expected;
        if (is_equal) save(0, value);
        reply_flag(reply, is_equal);
    } else {
        reply_value(reply, load(0));
    }
    close(lock);
    pthread_mutex_unlock(&mutex);
}

// After a restart, the number in a pid file may belong to any process, even to this one.
static void refuse_second_server(void) {
    long earlier = load(PID_KEY);
    bool is_running = has_bug("pid-file") ? earlier != 0 && kill(earlier, 0) == 0
                                          : flock(open("/tmp/server", O_RDWR | O_CREAT, 0644), LOCK_EX | LOCK_NB) != 0;
    if (is_running) {
        fprintf(stderr, "already running as %ld\n", earlier);
        exit(1);
    }
    save(PID_KEY, getpid());
}

// After a failed sync, a page may be in the cache but never reach the disk. So each page is written again.
static void map_pages(void) {
    int file = open("pages", O_RDWR | O_CREAT, 0644);
    static char contents[KEYS * PAGE_BYTES];
    if (file < 0 || pread(file, contents, sizeof contents, 0) < 0) die("read");
    for (size_t written = 0; written < sizeof contents;) {
        ssize_t count = pwrite(file, contents + written, sizeof contents - written, written);
        if (count < 0) die("write");
        written += count;
    }
    if (fsync(file) != 0) die("fsync");
    pages = mmap(NULL, sizeof contents, PROT_READ | PROT_WRITE, MAP_SHARED, file, 0);
}

int main(int count, char **arguments) {
    if (count != 3) return 2;
    choose_variant(arguments);
    if (is_variant("pid-file")) refuse_second_server();
    if (is_variant("no-msync")) map_pages();
    // A killed process may have renamed a file without syncing that.
    sync_directory();
    serve(handle, is_variant("process-race"));
}
