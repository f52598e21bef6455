//! Measures what authentication costs: CPU per request with each kind of token, and without authentication.

use std::fmt::Write as _;
use std::path::Path;
use std::time::Duration;

use mettle_api::authpb::Permission;
use mettle_api::authpb::permission::Type;
use mettle_api::etcdserverpb as pb;
use mettle_api::etcdserverpb::auth_client::AuthClient;

use super::load::{Load, Work};
use super::rounds;
use crate::members::calls::expect_ok;
use crate::members::cluster::{Cluster, Setup};
use crate::members::data;

const ROLES: usize = 100;
const RANGES_PER_ROLE: usize = 10;
const CLIENTS: usize = 64;
/// The measured user, which has every role.
const USER: &str = "client";

/// Runs puts and ranges on single members, where authentication has its largest share. Returns a Markdown table.
pub(super) async fn table(mettled: &Path, etcd: &Path, duration: Duration) -> String {
    let dir = Path::new(env!("CARGO_TARGET_TMPDIR")).join("compare");
    std::fs::create_dir_all(&dir).unwrap();
    let key = dir.join("jwt.key");
    let pair = rcgen::KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap();
    std::fs::write(&key, pair.serialize_pem()).unwrap();
    let jwt = format!("jwt,sign-method=ES256,ttl=1h,priv-key={}", key.display());
    let tokens = [("simple", "simple"), ("JWT", &jwt)];
    let setup = |server: &Path, flags| Setup { server: server.to_owned(), flags, dir: dir.clone() };
    let mut clusters = vec![Cluster::start(&setup(mettled, Vec::new()), "open", 1).await];
    for (kind, token) in tokens {
        for (name, server) in [("mettled", mettled), ("etcd", etcd)] {
            let setup = setup(server, vec![format!("--auth-token={token}")]);
            let mut cluster = Cluster::start(&setup, &format!("{name}-{kind}"), 1).await;
            cluster.token = Some(Box::pin(enable(&cluster)).await.parse().unwrap());
            clusters.push(cluster);
        }
    }
    let mut table = "| workload | token | CPU (µs) | ratio to no authentication | ratio to etcd |\n|---|---|--:|--:|--:|\n".to_owned();
    for work in [Work::Put, Work::Range] {
        let load = Load { members: 1, work, clients: CLIENTS };
        let figures = rounds::measure(&clusters, load, duration).await;
        for ((kind, _), pair) in tokens.iter().zip(figures[1..].chunks(2)) {
            let cpu = pair[0].cpu_us;
            let (to_open, to_etcd) = (cpu / figures[0].cpu_us, cpu / pair[1].cpu_us);
            let _ = writeln!(
                table,
                "| {} | {kind} | {cpu:.1} | {to_open:.2} | {to_etcd:.2} |",
                work.name()
            );
        }
    }
    table
}

/// Creates the users and roles, enables authentication, and returns the token of [`USER`].
async fn enable(cluster: &Cluster) -> String {
    let mut auth = AuthClient::new(cluster.channel(0));
    let grant = |user: &str, role: &str| pb::AuthUserGrantRoleRequest {
        user: user.into(),
        role: role.into(),
    };
    for name in ["root", USER] {
        let (name, password) = (name.to_owned(), name.to_owned());
        expect_ok(auth.user_add(pb::AuthUserAddRequest { name, password, ..Default::default() }))
            .await;
    }
    expect_ok(auth.user_grant_role(grant("root", "root"))).await;
    for role in 0..ROLES {
        let name = format!("role-{role}");
        expect_ok(auth.role_add(pb::AuthRoleAddRequest { name: name.clone() })).await;
        for range in 0..RANGES_PER_ROLE {
            // The ranges have gaps, so that a server cannot merge them. Only one covers the measured keys.
            let (key, range_end) = match (role, range) {
                (0, 0) => (data::PREFIX.into(), data::END.into()),
                _ => (
                    format!("/other/{role}/{range}/").into(),
                    format!("/other/{role}/{range}0").into(),
                ),
            };
            let perm = Some(Permission { perm_type: Type::Readwrite.into(), key, range_end });
            expect_ok(auth.role_grant_permission(pb::AuthRoleGrantPermissionRequest {
                name: name.clone(),
                perm,
            }))
            .await;
        }
        expect_ok(auth.user_grant_role(grant(USER, &name))).await;
    }
    expect_ok(auth.auth_enable(pb::AuthEnableRequest {})).await;
    let login = pb::AuthenticateRequest { name: USER.into(), password: USER.into() };
    expect_ok(auth.authenticate(login)).await.token
}
