//! Prints a compiled file as text. Messages keep their order, because records select them by position.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use prost_reflect::{
    DynamicMessage, EnumDescriptor, ExtensionDescriptor, FieldDescriptor, FileDescriptor, Kind,
    MessageDescriptor, ServiceDescriptor, Syntax, Value,
};
use prost_types::FieldDescriptorProto;
use prost_types::field_descriptor_proto::{Label, Type};

use super::maps::{self, PLACEHOLDER};
use super::options::{self, TextBudget, string};
use super::wire::FIELD_NUMBER_MAX;
use crate::limits::{PROTO_DEPTH_MAX, SCHEMA_BYTES_MAX};

/// How the entry of a map is printed if it precedes another message.
#[derive(Default, Clone, Copy, PartialEq, Eq)]
pub(super) enum Entries {
    /// As a message with `option map_entry`, which `protoc` rejects.
    #[default]
    SpelledOut,
    /// As `map<>` after the other messages, while an empty message keeps its position.
    Placeholders,
    /// As `map<>` after the other messages, which thus move up.
    Skipped,
}

/// With `sorts`, imports, fields, enum values and reserved ranges are sorted. It stops soon after [`SCHEMA_BYTES_MAX`].
pub(super) fn file(file: &FileDescriptor, sorts: bool) -> String {
    print(file, Printer { sorts, placeholders: maps::placeholders(file), ..Printer::default() })
}

/// A text in which every map is a `map<>`.
pub(super) fn portable(file: &FileDescriptor, entries: Entries) -> String {
    print(file, Printer { entries, ..Printer::default() })
}

fn print(file: &FileDescriptor, mut printer: Printer) -> String {
    printer.is_proto3 = file.syntax() == Syntax::Proto3;
    printer.line(if printer.is_proto3 { "syntax = \"proto3\";" } else { "syntax = \"proto2\";" });
    if !file.package_name().is_empty() {
        printer.line(&format!("package {};", file.package_name()));
    }
    printer.blank_line();
    let proto = file.file_descriptor_proto();
    let imports = proto.dependency.iter().zip(0..).map(|(path, at)| {
        let modifier = if proto.public_dependency.contains(&at) { "public " } else { "" };
        format!("import {modifier}{};", string(path.as_bytes()))
    });
    printer.unordered(imports.collect());
    printer.blank_line();
    printer.options(&file.options());
    printer.blank_line();
    let extensions: Vec<_> = file.extensions().collect();
    let mut scope = Scope::new(file.messages().collect(), &[], &extensions);
    printer.declarations(&mut scope, &extensions, file.enums().collect());
    file.services().for_each(|service| printer.service(&service));
    printer.text.trim_end().to_owned() + "\n"
}

/// The messages within a file or a message.
struct Scope {
    /// Those that are declared by a map or a group, with their positions.
    inline: BTreeMap<String, usize>,
    /// The others that have not been printed yet.
    pending: VecDeque<(usize, MessageDescriptor)>,
}

impl Scope {
    fn new(
        messages: Vec<MessageDescriptor>,
        fields: &[FieldDescriptor],
        extensions: &[ExtensionDescriptor],
    ) -> Scope {
        // Generated code counts the entries of maps in message indexes, and Confluent's parser counts only what the text
        // declares. They agree if the entries that precede another message are spelled out.
        let last = messages.iter().rposition(|message| !message.is_map_entry());
        let (mut positions, mut inline) = (BTreeMap::new(), BTreeMap::new());
        positions.extend(messages.iter().map(MessageDescriptor::full_name).zip(0_usize..));
        let fields =
            fields.iter().filter(|field| field.is_map() || field.is_group()).map(FieldDescriptor::kind);
        for kind in
            fields.chain(extensions.iter().filter(|field| field.is_group()).map(ExtensionDescriptor::kind))
        {
            if let Kind::Message(message) = kind
                && let Some(&at) = positions.get(message.full_name())
                && (!message.is_map_entry() || Some(at) > last)
            {
                inline.insert(message.full_name().to_owned(), at);
            }
        }
        let pending =
            messages.into_iter().enumerate().filter(|(_, message)| !inline.contains_key(message.full_name()));
        Scope { pending: pending.collect(), inline }
    }

    /// Lets the maps declare all entries. Returns whether one of those preceded another message.
    fn inline_entries(&mut self, entries: Entries) -> bool {
        let spelled_out = self.pending.iter().filter(|(_, message)| message.is_map_entry());
        let before = self.inline.len();
        self.inline.extend(spelled_out.map(|(at, entry)| (entry.full_name().to_owned(), *at)));
        self.pending.retain(|(_, message)| !message.is_map_entry() || entries == Entries::Placeholders);
        self.inline.len() > before
    }

    fn position(&self, kind: &Kind) -> Option<usize> {
        self.inline.get(kind.as_message()?.full_name()).copied()
    }
}

/// What fields and extensions have in common.
struct Declaration<'a> {
    proto: &'a FieldDescriptorProto,
    kind: Kind,
    options: DynamicMessage,
    default: Value,
}

#[derive(Default)]
struct Printer {
    text: String,
    depth: usize,
    sorts: bool,
    entries: Entries,
    /// Those of the file, which are replaced by their entries.
    placeholders: BTreeSet<String>,
    is_proto3: bool,
    budget: TextBudget,
}

impl Printer {
    fn line(&mut self, line: &str) {
        if self.text.len() <= 2 * SCHEMA_BYTES_MAX {
            self.text.extend([&"  ".repeat(self.depth), line, "\n"]);
        }
    }

    fn blank_line(&mut self) {
        if !self.text.ends_with("\n\n") {
            self.text.push('\n');
        }
    }

    fn unordered(&mut self, mut lines: Vec<String>) {
        if self.sorts {
            lines.sort_unstable();
        }
        lines.iter().for_each(|line| self.line(line));
    }

    fn open(&mut self, head: &str) {
        self.line(&format!("{head} {{"));
        self.depth += 1;
    }

    fn close(&mut self) {
        self.depth -= 1;
        self.line("}");
    }

    fn options(&mut self, options: &DynamicMessage) {
        options::list(options, &mut self.budget)
            .iter()
            .for_each(|option| self.line(&format!("option {option};")));
    }

    /// Prints the messages that precede a position.
    fn messages(&mut self, scope: &mut Scope, before: Option<usize>) {
        while let Some((_, message)) = scope.pending.pop_front_if(|(at, _)| Some(*at) < before) {
            match self.entries {
                Entries::Placeholders if message.is_map_entry() => {
                    self.line(&format!("message {}{PLACEHOLDER} {{}}", message.name()))
                }
                _ => self.message(&format!("message {}", message.name()), &message),
            }
        }
    }

    fn declarations(
        &mut self,
        scope: &mut Scope,
        extensions: &[ExtensionDescriptor],
        enums: Vec<EnumDescriptor>,
    ) {
        for field in extensions {
            self.messages(scope, scope.position(&field.kind()));
            self.open(&format!("extend .{}", field.containing_message().full_name()));
            let (proto, default) = (field.field_descriptor_proto(), field.default_value());
            self.field(scope, &Declaration { proto, kind: field.kind(), options: field.options(), default });
            self.close();
        }
        self.messages(scope, Some(usize::MAX));
        enums.iter().for_each(|symbols| self.enumeration(symbols));
    }

    fn message(&mut self, head: &str, message: &MessageDescriptor) {
        // In a descriptor, several groups can have the same type. A text that is cut short here is rejected.
        if self.text.len() > 2 * SCHEMA_BYTES_MAX || self.depth > PROTO_DEPTH_MAX {
            return;
        }
        self.open(head);
        self.options(&message.options());
        let range = |word, range: std::ops::Range<u32>| {
            numbers(word, range.start.into(), i64::from(range.end) - 1, FIELD_NUMBER_MAX.into())
        };
        self.unordered(message.reserved_ranges().map(|reserved| range("reserved", reserved)).collect());
        self.unordered(message.reserved_names().map(reserved_name).collect());
        self.unordered(
            message.extension_ranges().map(|extensions| range("extensions", extensions)).collect(),
        );
        let mut fields: Vec<_> = if self.sorts && !message.fields().any(|field| field.is_group()) {
            message.fields().collect()
        } else {
            message
                .descriptor_proto()
                .field
                .iter()
                .filter_map(|field| message.get_field_by_name(field.name()))
                .collect()
        };
        let extensions: Vec<_> = message.child_extensions().collect();
        let nested = maps::without_placeholders(message.child_messages().collect(), &self.placeholders);
        let mut scope = Scope::new(nested, &fields, &extensions);
        let mut last = Vec::new();
        if self.entries != Entries::SpelledOut && scope.inline_entries(self.entries) {
            // A group declares a message where it stands. Without one, the fields can keep their order.
            if fields.iter().any(FieldDescriptor::is_group)
                || extensions.iter().any(ExtensionDescriptor::is_group)
            {
                (last, fields) = fields.into_iter().partition(FieldDescriptor::is_map);
            } else {
                self.messages(&mut scope, Some(usize::MAX));
            }
        }
        self.fields(&mut scope, &fields, message.oneofs().len());
        self.declarations(&mut scope, &extensions, message.child_enums().collect());
        self.fields(&mut scope, &last, 0);
        self.close();
    }

    fn fields(&mut self, scope: &mut Scope, fields: &[FieldDescriptor], oneofs: usize) {
        let mut members = vec![Vec::new(); oneofs];
        for field in fields {
            if let Some(at) = oneof_of(field.field_descriptor_proto()) {
                members[at].push(field);
            }
        }
        for first in fields {
            let at = oneof_of(first.field_descriptor_proto());
            let fields = at.map_or_else(|| vec![first], |at| std::mem::take(&mut members[at]));
            let mut declaring = fields.iter().filter(|field| field.is_map() || field.is_group());
            self.messages(scope, declaring.find_map(|field| scope.position(&field.kind())));
            let oneof = first.containing_oneof().filter(|_| at.is_some() && !fields.is_empty());
            if let Some(oneof) = &oneof {
                self.open(&format!("oneof {}", oneof.name()));
                self.options(&oneof.options());
            }
            for field in fields {
                let (proto, default) = (field.field_descriptor_proto(), field.default_value());
                self.field(
                    scope,
                    &Declaration { proto, kind: field.kind(), options: field.options(), default },
                );
            }
            if oneof.is_some() {
                self.close();
            }
        }
    }

    fn field(&mut self, scope: &Scope, Declaration { proto, kind, options, default }: &Declaration<'_>) {
        let mut list = Vec::new();
        if proto.default_value.is_some() {
            list.push(format!("default = {}", options::constant(default, kind, &mut self.budget)));
        }
        if proto.extendee.is_none() && proto.json_name() != json_name(proto.name()) {
            list.push(format!("json_name = {}", string(proto.json_name().as_bytes())));
        }
        list.extend(options::list(options, &mut self.budget));
        let label = match proto.label() {
            Label::Repeated => "repeated ",
            Label::Required => "required ",
            Label::Optional if oneof_of(proto).is_some() || self.is_proto3 && !proto.proto3_optional() => "",
            Label::Optional => "optional ",
        };
        let (name, tail) = (proto.name(), format!("= {}{}", proto.number(), bracketed(&list)));
        match kind {
            Kind::Message(group) if proto.r#type() == Type::Group => {
                self.message(&format!("{label}group {} {tail}", group.name()), group);
            }
            Kind::Message(entry) if entry.is_map_entry() && scope.position(kind).is_some() => {
                let types: Vec<_> = entry.fields().map(|field| type_name(&field.kind())).collect();
                self.line(&format!("map<{}> {name} {tail};", types.join(", ")));
            }
            _ => self.line(&format!("{label}{} {name} {tail};", type_name(kind))),
        }
    }

    fn enumeration(&mut self, symbols: &EnumDescriptor) {
        self.open(&format!("enum {}", symbols.name()));
        self.options(&symbols.options());
        let ranges = symbols.reserved_ranges().map(|range| range.into_inner());
        self.unordered(
            ranges
                .map(|(first, last)| numbers("reserved", first.into(), last.into(), i32::MAX.into()))
                .collect(),
        );
        self.unordered(symbols.reserved_names().map(reserved_name).collect());
        let declared = &symbols.enum_descriptor_proto().value;
        let mut order: Vec<(i32, i32)> = declared.iter().map(|value| value.number()).zip(0..).collect();
        // The first value is the default.
        if let (true, [_, rest @ ..]) = (self.sorts, &mut order[..]) {
            rest.sort_unstable();
        }
        for value in
            order.iter().filter_map(|(_, at)| symbols.get_value_by_name(declared[*at as usize].name()))
        {
            let options = bracketed(&options::list(&value.options(), &mut self.budget));
            self.line(&format!("{} = {}{options};", value.name(), value.number()));
        }
        self.close();
    }

    fn service(&mut self, service: &ServiceDescriptor) {
        self.open(&format!("service {}", service.name()));
        self.options(&service.options());
        for method in service.methods() {
            let [input, output] = [
                (method.is_client_streaming(), method.input()),
                (method.is_server_streaming(), method.output()),
            ]
            .map(|(streams, message)| {
                format!("{}.{}", if streams { "stream " } else { "" }, message.full_name())
            });
            self.open(&format!("rpc {}({input}) returns ({output})", method.name()));
            self.options(&method.options());
            self.close();
        }
        self.close();
    }
}

fn oneof_of(field: &FieldDescriptorProto) -> Option<usize> {
    field.oneof_index.filter(|_| !field.proto3_optional()).map(|at| at as usize)
}

fn type_name(kind: &Kind) -> String {
    match kind {
        Kind::Message(message) => format!(".{}", message.full_name()),
        Kind::Enum(symbols) => format!(".{}", symbols.full_name()),
        scalar => format!("{scalar:?}"),
    }
}

/// The JSON name of a field that does not declare one.
fn json_name(name: &str) -> String {
    let previous = std::iter::once(' ').chain(name.chars());
    let letters = name.chars().zip(previous).filter(|(c, _)| *c != '_');
    letters.map(|(c, previous)| if previous == '_' { c.to_ascii_uppercase() } else { c }).collect()
}

fn bracketed(options: &[String]) -> String {
    if options.is_empty() { String::new() } else { format!(" [{}]", options.join(", ")) }
}

fn reserved_name(name: &str) -> String {
    format!("reserved {};", string(name.as_bytes()))
}

fn numbers(word: &str, first: i64, last: i64, max: i64) -> String {
    match last {
        _ if last == first => format!("{word} {first};"),
        _ if last >= max => format!("{word} {first} to max;"),
        _ => format!("{word} {first} to {last};"),
    }
}
