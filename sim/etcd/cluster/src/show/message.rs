//! Formats any message of the API by its descriptor: `key=a limit=2 serializable`. Fields with default values are omitted.

use std::sync::LazyLock;

use mettle_api::{etcdserverpb as pb, mvccpb};
use prost_reflect::{DescriptorPool, DynamicMessage, FieldDescriptor, ReflectMessage as _, Value};

use super::{Show, bytes, list};

pub(crate) static DESCRIPTORS: LazyLock<DescriptorPool> = LazyLock::new(|| {
    DescriptorPool::decode(mettle_api::DESCRIPTORS).expect("the descriptors are valid")
});

pub(super) fn named(name: &str, message: &impl prost::Message) -> String {
    let descriptor = DESCRIPTORS.get_message_by_name(name).expect("the API has the message");
    let decoded = DynamicMessage::decode(descriptor, &message.encode_to_vec()[..]);
    nested(&decoded.expect("the name is that of the type"))
}

pub(crate) fn fields(message: &DynamicMessage) -> String {
    let field = |(field, value): (FieldDescriptor, &Value)| match value {
        Value::Bool(true) => field.name().to_owned(),
        Value::Message(header) if field.name() == "header" => {
            format!("revision={}", typed::<pb::ResponseHeader>(header).revision)
        }
        value => format!("{}={}", field.name(), value_of(&field, value)),
    };
    message.fields().map(field).collect::<Vec<_>>().join(" ")
}

fn typed<T: prost::Message + Default>(message: &DynamicMessage) -> T {
    message.transcode_to().unwrap_or_default()
}

fn nested(message: &DynamicMessage) -> String {
    match message.descriptor().full_name() {
        "mvccpb.KeyValue" => typed::<mvccpb::KeyValue>(message).show(),
        "mvccpb.Event" => typed::<mvccpb::Event>(message).show(),
        _ => format!("({})", fields(message)),
    }
}

fn value_of(field: &FieldDescriptor, value: &Value) -> String {
    match value {
        Value::Bytes(it) => bytes(it),
        Value::String(it) => bytes(it.as_bytes()),
        Value::Message(it) => nested(it),
        Value::List(all) => list(all.iter().map(|it| value_of(field, it))),
        Value::EnumNumber(number) => {
            let known = field.kind().as_enum().and_then(|it| it.get_value(*number));
            known.map_or_else(|| number.to_string(), |it| it.name().to_owned())
        }
        number => number.to_string(),
    }
}
