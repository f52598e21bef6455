//! Threads that the seed holds.

use mettle_excuses::table::HELD_THREAD;

use crate::project::Project;
use crate::support::{PTRACE, assert_has};

pub(crate) const ROLE: &str = "[[role]]\ncommand = ['./program']\nready.line = 'up'\n";
pub(crate) const SCRIPT: &str = "[[script]]\nphase = 'final'\ncommand = ['true']";

/// Two threads add to a total. Each drops the mutex between its read and its write, and makes no call in between.
pub(crate) const LOST_UPDATE: &str = r#"
    #include <assert.h>
    #include <pthread.h>
    #include <stdio.h>
    #include <unistd.h>
    static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;
    static long total;
    void *deposit(void *period) {
        for (int round = 0; round < 100; round++) {
            usleep((long)period);
            pthread_mutex_lock(&mutex);
            long before = total;
            pthread_mutex_unlock(&mutex);
            pthread_mutex_lock(&mutex);
            total = before + 1;
            pthread_mutex_unlock(&mutex);
        }
        return 0;
    }
    int main(void) {
        pthread_t other;
        pthread_create(&other, 0, deposit, (void *)1700);
        deposit((void *)1300);
        pthread_join(other, 0);
        assert(total == 200);
        dprintf(1, "up\n");
        pause();
    }"#;

#[test(needs(PTRACE), slow)]
fn holds_find_a_lost_update_and_the_shrinker_keeps_one() {
    let project = Project::new("lost-update", "faults = []", &[ROLE, SCRIPT]);
    project.compile(LOST_UPDATE);
    project.prints("sweep s.toml --seeds 0..10 --no-holds", 0, &["10 runs passed"]);
    project.prints(
        "sweep s.toml --seeds 0..40",
        1,
        &["total == 200", "holds thread", "`deposit`", "1 hold"],
    );
}

/// It is ready after as many milliseconds as its argument says, and has a second thread.
const SLOW_START: &str = r#"
    #include <pthread.h>
    #include <stdio.h>
    #include <stdlib.h>
    #include <unistd.h>
    static void *idle(void *unused) { pause(); return unused; }
    int main(int count, char **arguments) {
        pthread_t other;
        pthread_create(&other, 0, idle, 0);
        for (int left = atoi(arguments[1]); left > 0; left -= 10) usleep(10000);
        dprintf(1, "up\n");
        pause();
    }"#;

#[test(needs(PTRACE))]
fn a_hold_excuses_only_its_own_delay() {
    let role = ROLE.replace("'./program'", "'./program', '{ms}'");
    let project = Project::new("slow-start", "faults = []\nvariables.ms = '0'", &[&role, SCRIPT]);
    project.compile(SLOW_START);
    // The limit is 3 s.
    project.prints("run s.toml --set ms=2970", 0, &[HELD_THREAD.name]);
    assert_has(&project.report("index.html"), &["holds thread 2"]);
    project.prints("run s.toml --set ms=3100", 4, &["m1 is not ready"]);
}
