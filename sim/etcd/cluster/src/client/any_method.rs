//! Calls any unary method by its descriptor. The history, or the model of membership and alarms, records the call.

use mettle_api::etcdserverpb as pb;
use mettle_platform::transport::PREFIX_BYTES;
use mettle_world::member::Member;
use prost::Message;
use prost_reflect::{DynamicMessage, MethodDescriptor};
use serde_json::Value;
use tonic::{Code, Status};

use super::recorder::CallResult;
use super::{Client, raw};
use crate::admin_model::{Reply, Request};
use crate::generator::rpc::{self, json};
use crate::generator::{CallTimeout, RangeRpc};

/// Returns a message as its generated type.
pub(crate) fn typed<T: Message + Default>(message: &DynamicMessage) -> T {
    message.transcode_to().expect("the type is that of the message")
}

impl Client {
    pub(crate) async fn call_method(
        &mut self,
        at: Member,
        method: &MethodDescriptor,
        request: &DynamicMessage,
        deadline_ns: u64,
    ) -> Result<DynamicMessage, Status> {
        if let Some(recorded) = rpc::recorded(method, request).map_err(Status::invalid_argument)? {
            let range_rpc = (method.name() == "Range").then_some(RangeRpc::Range);
            let called = self.call_via(at, recorded, CallTimeout::of(deadline_ns), range_rpc).await;
            return response_of(method, called.ending);
        }
        let call = async {
            let path = format!("/{}/{}", method.parent_service().full_name(), method.name());
            let bytes = request.encode_to_vec();
            let request = raw::grpc(&path, None, raw::message(false, bytes.len(), &bytes));
            let body = self.raw(at, request, deadline_ns).await?;
            DynamicMessage::decode(method.output(), body.get(PREFIX_BYTES..).unwrap_or_default())
                .map_err(|error| Status::internal(format!("cannot decode the response: {error}")))
        };
        let modelled = self.modelled_request(method.name(), request);
        self.modelled((at, modelled), call, |response| self.reply(response)).await
    }

    fn modelled_request(&self, method: &str, request: &DynamicMessage) -> Option<Request> {
        let url = |mut urls: Vec<String>| {
            urls.sort();
            let joined = urls.join(",");
            if self.server.has_peer_tls { joined.replace("https://", "http://") } else { joined }
        };
        Some(match method {
            "MemberList" if typed::<pb::MemberListRequest>(request).linearizable => Request::List,
            "MemberAdd" => {
                let pb::MemberAddRequest { peer_urls, is_learner } = typed(request);
                Request::Add { url: url(peer_urls), is_learner }
            }
            "MemberPromote" => Request::Promote(typed::<pb::MemberPromoteRequest>(request).id),
            "MemberRemove" => Request::Remove(typed::<pb::MemberRemoveRequest>(request).id),
            "MemberUpdate" => {
                let pb::MemberUpdateRequest { id, peer_urls } = typed(request);
                Request::Update(id, url(peer_urls))
            }
            "Alarm" => Request::of_alarm(typed(request)),
            _ => return None,
        })
    }

    fn reply(&self, response: &DynamicMessage) -> Reply {
        fn list<T: Message + Default>(message: &DynamicMessage, field: &str) -> Vec<T> {
            let Some(value) = message.get_field_by_name(field) else { return Vec::new() };
            let values = value.as_list().unwrap_or(std::slice::from_ref(&value));
            values.iter().filter_map(|value| value.as_message().map(typed)).collect()
        }
        let mut members: Vec<pb::Member> = list(response, "members");
        self.without_tls(&mut members);
        let added = list::<pb::Member>(response, "member").pop().map_or(0, |member| member.id);
        Reply { added, members, alarms: list(response, "alarms") }
    }
}

/// Converts the result of a recorded call back to the method's types.
fn response_of(method: &MethodDescriptor, ending: CallResult) -> Result<DynamicMessage, Status> {
    match ending {
        CallResult::Answered(response) => {
            let fields = json::escaped(serde_json::json!(response));
            json::to_message(&method.output(), &fields, &|_| Ok(Value::Null))
                .map_err(Status::internal)
        }
        CallResult::NeverSent(error) | CallResult::Refused(error) => {
            let code = (0..=16).map(Code::from).find(|code| format!("{code:?}") == error.code);
            Err(Status::new(code.unwrap_or(Code::Unknown), error.message))
        }
    }
}
