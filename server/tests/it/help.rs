//! Tests `mettled --help`.

use std::process::Command;

#[test]
fn the_help_names_every_command() {
    for flag in ["--help", "-h"] {
        let result =
            Command::new(env!("CARGO_BIN_EXE_mettled")).env_clear().arg(flag).output().unwrap();
        assert!(result.status.success(), "{result:?}");
        let help = String::from_utf8(result.stdout).unwrap();
        for command in ["snapshot save", "snapshot restore", "snapshot status", "export"] {
            assert!(help.contains(&format!("mettled {command} FILE")), "{command}: {help}");
        }
    }
}
