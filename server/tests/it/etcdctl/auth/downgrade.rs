//! Tests that auth state rules out a downgrade.

use serde_json::json;

use super::super::cluster::Binary;
use super::{OK, User, start};

#[test]
fn a_role_rules_out_a_downgrade_even_after_its_deletion() {
    let cluster = start(Binary::Mettled, 1, &[]);
    let admin = User::anonymous(&cluster, 0);
    let downgrade = |action: &str| {
        admin.result("maintenance/downgrade", json!({ "action": action, "version": "3.6" }))
    };
    assert_eq!(downgrade("VALIDATE"), OK);
    admin.ok("auth/role/add", json!({ "name": "staff" }));
    admin.ok("auth/role/delete", json!({ "role": "staff" }));
    assert_eq!(downgrade("ENABLE"), "etcdserver: invalid downgrade target version");
}
