//! Tests of the translation of Compose files.

use std::fs;

use expect_test::expect;

use super::*;

/// Translates a Compose file that has these files beside it.
fn translate(compose: &str, files: &[&str]) -> Result<String, String> {
    let scratch = tempfile::tempdir().unwrap();
    let directory = scratch.path().join("directory");
    for file in files.iter().chain(&["compose.yaml"]).map(|file| directory.join(file)) {
        fs::create_dir_all(file.parent().unwrap()).unwrap();
        fs::write(file, "TAG='7' \n").unwrap();
    }
    fs::write(directory.join("compose.yaml"), compose).unwrap();
    let draft = compose::translate(&directory.join("compose.yaml"), None);
    draft.map(|draft| format!("{}\n{}", draft.files[0].1, draft.steps.join("\n")))
}

const CLUSTER: &str = r#"
name: shop
x-common: &common
  image: redis:${TAG}
  restart: always
  healthcheck: { test: ["CMD", "redis-cli", "ping"], interval: 1s }
services:
  a-replica:
    <<: *common
    command: redis-server --replicaof "primary" 6379 --dir ${METTLE_TEST_UNSET:-/var/lib/redis}
    deploy: { replicas: 2 }
    depends_on: { primary: { condition: service_healthy } }
    volumes: ["/var/lib/redis"]
  primary:
    <<: *common
    hostname: db
    entrypoint: ["sh", "-c", "exec redis-server $$CONFIG"]
    environment: { CONFIG: /etc/redis.conf, DEBUG: no, WORKERS: 4 }
    ports: ["6379:6379"]
    volumes: ["./redis.conf:/etc/redis.conf:ro", "data:/data", "/var/run/docker.sock:/run/docker.sock"]
  tests:
    build: .
    volumes: ["./suite:/opt/antithesis/test/v1/suite:ro"]
  tools: { image: busybox, profiles: [debug] }
volumes: { data: }
"#;

const FILES: [&str; 7] = [
    ".env",
    "redis.conf",
    "suite/first_fill.sh",
    "suite/parallel_driver_write.sh",
    "suite/serial_driver_flush.sh",
    "suite/finally_count.sh",
    "suite/helper_lib.sh",
];

#[test]
fn services_become_roles_and_all_else_is_named() {
    expect![[r#"
        # Ignored: the volume /var/run/docker.sock:/run/docker.sock of primary, because it belongs to the real machine
        # Ignored: the command serial_driver_flush.sh of tests, which must not run with an earlier one
        # Ignored: the service tools, which does not start by default
        # Ignored: `healthcheck.interval` of a-replica, primary
        # Ignored: `ports` of primary
        # Ignored: `restart` of a-replica, primary
        title = "The services of shop"
        why = "The services must survive the default faults."

        [machine]
        files."/etc/hosts" = """
        127.0.0.1 localhost
        10.0.0.1 m1 primary db
        10.0.0.2 m2 tests
        10.0.0.3 m3 a-replica
        10.0.0.4 m4 a-replica
        {ip} {name}
        """

        [[role]]
        name = "primary"
        image = "images/redis-7.tar"
        command = ["sh", "-c", "exec redis-server $CONFIG"]
        env.CONFIG = "/etc/redis.conf"
        env.DEBUG = "no"
        env.WORKERS = "4"
        mount."/etc/redis.conf" = "./redis.conf"
        disk = ["/data"]
        ready.command = ["redis-cli", "ping"]
        ready.on_node = true

        [[role]]
        name = "tests"
        image = "images/shop-tests.tar"
        mount."/opt/antithesis/test/v1/suite" = "./suite"

        [[role]]
        name = "a-replica"
        nodes = 2
        after = ["primary"]
        image = "images/redis-7.tar"
        arguments = ["redis-server", "--replicaof", "primary", "6379", "--dir", "/var/lib/redis"]
        disk = ["/var/lib/redis"]
        ready.command = ["redis-cli", "ping"]
        ready.on_node = true

        [[script]]
        phase = "setup"
        on = "tests"
        name = "first_fill.sh"
        command = ["/opt/antithesis/test/v1/suite/first_fill.sh"]

        [[script]]
        phase = "traffic"
        on = "tests"
        name = "parallel_driver_write.sh"
        command = ["/opt/antithesis/test/v1/suite/parallel_driver_write.sh"]

        [[script]]
        phase = "final"
        on = "tests"
        name = "finally_count.sh"
        command = ["/opt/antithesis/test/v1/suite/finally_count.sh"]

        mkdir -p images
        docker pull --platform linux/amd64 redis:7 && docker save -o images/redis-7.tar redis:7
        docker compose build && docker save -o images/shop-tests.tar shop-tests"#]].assert_eq(&translate(CLUSTER, &FILES).unwrap());
}

#[test]
fn line_endings_and_a_byte_order_mark_change_nothing() {
    let saved = format!("\u{feff}{}", CLUSTER.replace('\n', "\r\n"));
    assert_eq!(translate(&saved, &FILES), translate(CLUSTER, &FILES));
}

#[test]
fn a_file_that_cannot_be_translated_names_the_cause() {
    for (compose, cause) in [
        ("- a list", "no `services`"),
        ("services: [", "line 1"),
        ("services: { a: { command: x } }", "in the service a: it has neither `image` nor `build`"),
        ("services: { a: { extends: b } }", "`extends` is not followed"),
        ("services: { a: { image: x, command: \"'\" } }", "unmatched quote"),
        (
            "services: { a: { image: '${METTLE_TEST_UNSET:?set it}' } }",
            "METTLE_TEST_UNSET has no value: set it",
        ),
        ("services: { a: { image: x, scale: 999 } }", "999 containers"),
        (
            "services: { a: { image: x, depends_on: [b] }, b: { image: x, depends_on: [a] } }",
            "each other: a, b",
        ),
    ] {
        let error = translate(compose, &[]).unwrap_err();
        assert!(error.contains(cause), "{error}");
    }
}
