//! Gives each scripted call the credentials of its user, and the simulator's own clients those of root.

use std::collections::BTreeMap;

use http::HeaderValue;
use mettle_api::etcdserverpb::AuthenticateRequest;
use mettle_scenarios::tape::Step;
use mettle_scenarios::time::MILLISECOND;
use mettle_world::host::ClientNumber;
use mettle_world::member::Member;
use prost_reflect::DynamicMessage;
use tonic::Status;

use super::{Calls, Reply};
use crate::client::accounts::{Login, ROOT, is_stale_token};
use crate::client::{Client, Credentials};
use crate::generator::rpc::json::{self, Resolve};
use crate::generator::rpc::{Call, Caller};

/// A host that has no certificate for root.
const USERS: ClientNumber = ClientNumber::auxiliary(37);

#[derive(Default)]
pub(super) struct Logins {
    /// The last token for each name and password.
    tokens: BTreeMap<(String, String), HeaderValue>,
    /// The last password that the script has given root.
    pub(super) root_password: String,
}

pub(super) fn name(caller: &Caller) -> &str {
    match caller {
        Caller::Operator => ROOT,
        Caller::Anonymous => "an anonymous client",
        Caller::User { name, .. } => name,
        Caller::Token(_) => "a token",
    }
}

/// Returns `None` while authentication is disabled.
async fn log_in(
    client: &Client,
    at: Member,
    (name, password): (String, String),
    deadline_ns: u64,
) -> Result<Option<HeaderValue>, Status> {
    match client.rpc(at, AuthenticateRequest { name, password }, deadline_ns).await {
        Ok(response) => Ok(response.token.parse().ok()),
        Err(status) if status.message().ends_with("authentication is not enabled") => Ok(None),
        Err(status) => Err(status),
    }
}

impl Calls {
    /// Sends a call as its user. Like etcd's client, it logs in first, and again if its token is rejected.
    pub(super) async fn send_as(
        &self,
        step: &Step,
        call: &Call,
        request: &DynamicMessage,
        resolve: Resolve<'_>,
    ) -> Reply {
        let at = Member::of(step.member);
        let mut client = self.run.client_beside(USERS);
        client.set_credentials(Credentials::User(None));
        self.run.note_redirection(format_args!("operation {}", step.name), &client, at);
        let account = match &call.caller {
            Caller::Operator if self.run.spec.traffic.access => {
                return self.send(&mut self.operator.beside(), step, call, request).await;
            }
            Caller::Operator if self.run.recorder.accounts().may_be_enabled() => {
                Some((ROOT.to_owned(), self.state().logins.root_password.clone()))
            }
            Caller::Operator | Caller::Anonymous => None,
            Caller::User { name, password } => Some((name.clone(), password.clone())),
            Caller::Token(token) => {
                let token = json::resolved(&token.as_str().into(), resolve).unwrap_or_default();
                let token = token.as_str().and_then(|token| token.parse().ok());
                let invalid =
                    || Status::invalid_argument("the scenario's token is not a header value");
                client.set_credentials(Credentials::User(Some(token.ok_or_else(invalid)?)));
                None
            }
        };
        let Some(account) = account else {
            return self.send(&mut client, step, call, request).await;
        };
        let known = self.state().logins.tokens.get(&account).cloned();
        if known.is_some() {
            client.set_credentials(Credentials::User(known));
            match self.send(&mut client, step, call, request).await {
                Err(status) if is_stale_token(status.message()) => {}
                reply => return reply,
            }
            client.set_credentials(Credentials::User(None));
        }
        let token = log_in(&client, at, account.clone(), step.deadline_ns).await?;
        self.state().logins.tokens.extend(token.clone().map(|token| (account, token)));
        client.set_credentials(Credentials::User(token));
        self.send(&mut client, step, call, request).await
    }

    /// Logs in whenever one of the simulator's clients asks for that, until the run ends.
    pub(super) async fn keep_root_logged_in(&self) {
        let root = &self.run.recorder.accounts().root;
        let mut client = self.operator.beside();
        client.set_credentials(Credentials::User(None));
        for attempt in 0_usize.. {
            while !root.login().is_stale {
                root.wants_login.notified().await;
            }
            let members = self.run.model().endpoints();
            let at = members[attempt % members.len()];
            let account = (ROOT.to_owned(), self.state().logins.root_password.clone());
            match log_in(&client, at, account, self.run.spec.traffic.deadline_ns).await {
                Ok(token) => *root.login() = Login { token, ..Login::default() },
                Err(_) => client.pause(150 * MILLISECOND).await,
            }
        }
    }
}
