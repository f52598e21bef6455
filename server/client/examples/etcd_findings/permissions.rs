//! The findings that need authentication. Each enables it, and disables it again.

use mettle_api::authpb::Permission;
use mettle_api::etcdserverpb as pb;
use mettle_api::etcdserverpb::alarm_request::AlarmAction;
use mettle_api::etcdserverpb::auth_client::AuthClient;
use mettle_api::etcdserverpb::maintenance_client::MaintenanceClient;

use crate::server::{Finding, Result, Server, UNBOUNDED, signed, watcher};

const PASSWORD: &str = "findings";

/// The only key that the user `reader` may read, and one that it may not use.
const READABLE: &str = "findings/a";
const SECRET: &str = "findings/b";

/// Runs `check` with the tokens of root and of `reader`.
async fn with_users(server: &Server, check: impl AsyncFnOnce(&str, &str) -> Finding) -> Finding {
    let mut auth = AuthClient::new(server.0.clone());
    server.put(SECRET, "v").await?;
    // These fail if an earlier check has made them. Any other failure shows below.
    for name in ["root", "reader"].map(String::from) {
        let user = pb::AuthUserAddRequest {
            name: name.clone(),
            password: PASSWORD.into(),
            ..Default::default()
        };
        drop(auth.user_add(user).await);
        drop(auth.role_add(pb::AuthRoleAddRequest { name: name.clone() }).await);
        auth.user_grant_role(pb::AuthUserGrantRoleRequest { user: name.clone(), role: name })
            .await?;
    }
    let perm = Some(Permission { key: READABLE.into(), ..Permission::default() });
    auth.role_grant_permission(pb::AuthRoleGrantPermissionRequest { name: "reader".into(), perm })
        .await?;
    auth.auth_enable(pb::AuthEnableRequest {}).await?;
    let (root, reader) = (log_in(server, "root").await?, log_in(server, "reader").await?);
    let finding = check(&root, &reader).await;
    auth.auth_disable(signed(pb::AuthDisableRequest {}, &root)?).await?;
    finding
}

async fn log_in(server: &Server, name: &str) -> Result<String> {
    let request = pb::AuthenticateRequest { name: name.into(), password: PASSWORD.into() };
    Ok(AuthClient::new(server.0.clone()).authenticate(request).await?.into_inner().token)
}

pub(crate) async fn unbounded_watch(server: &Server) -> Finding {
    with_users(server, async |_, reader| {
        let request =
            pb::WatchCreateRequest { range_end: UNBOUNDED.into(), ..watcher(READABLE, 0) };
        let (_, created) = server.watch(request, reader).await?;
        Ok((!created.canceled)
            .then(|| "a user who may read one key watches all keys after it".to_owned()))
    })
    .await
}

pub(crate) async fn during_alarm(server: &Server) -> Finding {
    with_users(server, async |root, reader| {
        let mut maintenance = MaintenanceClient::new(server.0.clone());
        let alarm = |action: AlarmAction| {
            signed(
                pb::AlarmRequest {
                    action: action.into(),
                    member_id: 1,
                    alarm: pb::AlarmType::Nospace.into(),
                },
                root,
            )
        };
        maintenance.alarm(alarm(AlarmAction::Activate)?).await?;
        let delete = pb::DeleteRangeRequest { key: SECRET.into(), ..Default::default() };
        let deleted = server.kv().delete_range(signed(delete, reader)?).await;
        maintenance.alarm(alarm(AlarmAction::Deactivate)?).await?;
        Ok(deleted.is_ok().then(|| "a user without permission deleted a key".to_owned()))
    })
    .await
}
