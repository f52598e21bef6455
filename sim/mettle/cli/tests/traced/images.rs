//! The root of a host: container images, directories on the disk, and changes to the rest.

use std::process::Command;

use crate::holds::SCRIPT;
use crate::project::{IDLE, Project, REPORT, run, shell};
use crate::support::{PTRACE, assert_has};

/// It prints what it was given.
const GREETER: &str = r#"
    #include <stdio.h>
    #include <stdlib.h>
    #include <unistd.h>
    int main(int count, char **arguments) {
        char directory[99];
        dprintf(1, "%s %s, user %d, in %s, %s shell\nup\n", getenv("GREETING"), arguments[count - 1], getuid(),
                getcwd(directory, 99), access("/bin/sh", F_OK) ? "without" : "with");
        pause();
    }"#;

/// Saves `root` as `docker save` does.
const SAVE: &str = r#"
    tar -cf layer.tar -C root .
    digest=$(sha256sum layer.tar | cut -d' ' -f1)
    echo '{"os":"linux","architecture":"amd64","rootfs":{"diff_ids":["sha256:'$digest'"]},"config":
        {"Entrypoint":["/greeter"],"Cmd":["world"],"Env":["GREETING=hello"],"User":"70","WorkingDir":"/own"}}' > config.json
    echo '[{"Config":"config.json","Layers":["layer.tar"]}]' > manifest.json
    tar -cf image.tar manifest.json config.json layer.tar
    rm -r root"#;

pub(crate) fn execute(project: &Project, script: &str) {
    assert!(
        Command::new("sh")
            .args(["-ec", script])
            .current_dir(&project.0)
            .status()
            .unwrap()
            .success()
    );
}

/// Makes a directory with a shell and a few tools of the real machine.
pub(crate) fn shell_image(project: &Project, directory: &str) {
    let script = format!(
        "mkdir -p {directory}/bin; cd {directory}
        for name in sh cat ls mv rm sleep sync uname; do
            cp /bin/$name bin/; cp -L --parents $(ldd /bin/$name | grep -o '/[^ ]*') .
        done"
    );
    execute(project, &script);
}

fn with_image(name: &str, keys: &str, build: &str) -> Project {
    let role = format!("[[role]]\nimage = 'image.tar'\nready.line = 'up'\n{keys}");
    let project = Project::new(name, "faults = ['power_loss']", &[&role, SCRIPT]);
    std::fs::write(project.0.join("greeter.c"), GREETER).unwrap();
    execute(&project, &format!("mkdir -p root/own\n{build}\n{SAVE}"));
    project
}

#[test(needs(PTRACE))]
fn an_image_brings_its_own_loader_and_configuration() {
    let build = "cp $(cc -print-file-name=libc.so.6) /lib64/ld-linux-x86-64.so.2 root/own
        cc greeter.c -o root/greeter -Wl,--dynamic-linker=/own/ld-linux-x86-64.so.2,-rpath=/own";
    let project = with_image("loader", "", build);
    project.prints("run s.toml", 0, &[]);
    assert_has(&project.report("log.txt"), &["hello world, user 70, in /own, without shell"]);
}

#[test(needs(PTRACE))]
fn a_static_image_repeats_its_seed_from_another_directory() {
    let keys = "arguments = ['{name}']\nenv.GREETING = 'welcome'\nuser = 5\ndirectory = '/'";
    let project = with_image("static", keys, "cc -static greeter.c -o root/greeter");
    project.prints("run s.toml", 0, &[]);
    let log = project.report("log.txt");
    assert_has(&log, &["welcome m1, user 5, in /, without shell"]);
    execute(&project, "mkdir moved; mv s.toml image.tar moved");
    let moved = Project(project.0.join("moved"));
    moved.prints("run s.toml", 0, &[]);
    assert_eq!(moved.report("log.txt"), log);
    moved.prints(&format!("replay {REPORT}"), 0, &["the same as recorded"]);
}

#[test]
fn a_missing_image_names_the_command_that_saves_it() {
    run(
        "no-image",
        &["[[role]]\nimage = 'redis:7'", SCRIPT],
        4,
        &["docker save -o redis-7.tar redis:7"],
    );
}

#[test(needs(PTRACE))]
fn a_restart_keeps_the_disk_and_discards_all_other_changes() {
    let script = "test -e /usr/bin/env -a ! -e /usr/share/notes || exit 1
        rm /usr/bin/env; mkdir /usr/share/notes
        echo start >> /usr/share/notes/starts; echo start >> /var/lib/store/starts
        sync /usr/share/notes/starts /var/lib/store/starts /var/lib/store
        echo $(wc -l < /var/lib/store/starts) on disk, $(wc -l < /usr/share/notes/starts) in memory
        exec sleep 1000";
    let role = shell("[[role]]\ndisk = ['/var/lib/store']\nready.line = 'in memory'", script);
    let project = Project::new("root", "faults = ['power_loss']", &[&role, SCRIPT]);
    project.prints("run s.toml", 0, &["synced in /usr/share/notes/"]);
    let log = project.report("log.txt");
    let starts: Vec<&str> = log.lines().filter(|line| line.contains(" on disk, ")).collect();
    assert!(starts.iter().all(|line| line.ends_with(", 1 in memory")), "{log}");
    assert!(starts[0].contains(" 1 on disk") && !starts[1].contains(" 1 on disk"), "{log}");
}

#[test(needs(PTRACE))]
fn a_role_starts_once_the_test_on_another_roles_node_succeeds() {
    let keys =
        "[[role]]\nname = 'first'\nready.command = ['test', '-e', '/tmp/up']\nready.on_node = true";
    let first = shell(keys, "sleep 1; echo earlier; touch /tmp/up; exec sleep 1000");
    let second = shell(
        "[[role]]\nname = 'second'\nafter = ['first']\nready.line = 'later'",
        "echo later; exec sleep 1000",
    );
    let log = run("after", &[&first, &second, SCRIPT], 0, &[]).report("log.txt");
    assert!(log.find("earlier").unwrap() < log.find("later").unwrap(), "{log}");
    run("after-later", &[&second, IDLE, SCRIPT], 4, &["a role cannot wait for `first`"]);
}

#[test(needs(PTRACE))]
fn another_image_keeps_only_the_volumes() {
    let script = "echo SEES $(ls /data/state /state 2>/dev/null); echo > /data/state; echo > /state; exec sleep 1000";
    let upgrade = shell("[[action]]\nname = 'upgrade'\nrun = 'restart'\nimage = 'new'", script);
    let fault = "[[fault]]\nkind = 'upgrade'\ntarget = 'm1'\nat = '100ms'\nfor = '100ms'";
    let role = shell("[[role]]\nimage = 'old'", script);
    let project = Project::new("new-image", "", &[&role, &upgrade, fault, SCRIPT]);
    shell_image(&project, "old");
    shell_image(&project, "new");
    project.prints("run s.toml", 0, &[]);
    let log = project.report("log.txt");
    let seen: Vec<&str> =
        log.lines().filter_map(|line| Some(line.split_once("SEES")?.1.trim())).collect();
    assert_eq!(seen, ["", "/data/state"]);
}

/// The setting of the disks is known only after the boot, when they are already in use.
#[test(needs(PTRACE))]
fn after_a_boot_a_write_saves_its_whole_block() {
    let source = r#"
        #include <fcntl.h>
        #include <stdio.h>
        #include <unistd.h>
        int main(void) {
            char page[4096] = "old";
            int file = open("page", O_CREAT | O_RDWR, 0644);
            if (!pread(file, page, sizeof page, 0)) {
                pwrite(file, page, sizeof page, 0);
                dprintf(1, "up\n");
                do usleep(20000), pwrite(file, "old", 3, 0); while (!fsync(file));
                pwrite(file, "new", 3, 0), fsync(file), usleep(300000);
                pwrite(file, "x", 1, 4095), fsync(file);
            }
            dprintf(1, "up with %s\n", page);
            pause();
        }"#;
    let faults = "[[fault]]\nkind = 'sync_error'\ncache = 'kept'\nsticky = true\ntarget = 'm1'\nat = '100ms'\nfor = '100ms'
        [[fault]]\nkind = 'power_loss'\ntarget = 'm1'\nat = '700ms'\nfor = '100ms'";
    let project = Project::new(
        "whole-block",
        "",
        &["[[role]]\ncommand = ['./program']\nready.line = 'up'", faults, SCRIPT],
    );
    project.compile(source);
    project.prints("run s.toml", 0, &[]);
    assert_has(&project.report("log.txt"), &["up with new"]);
}
