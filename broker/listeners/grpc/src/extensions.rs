//! The services of other protocols that share the gRPC port.

use std::collections::BTreeMap;
use std::sync::Arc;

use caudal_broker_api::listener::{GrpcExtension, GrpcMethod, Method};
use prost::Message;
use prost_types::FileDescriptorSet;

use crate::METHODS;
use crate::shapes::Shapes;
use crate::weight::Weight;

/// The extensions of one broker, and the counters of their methods.
pub struct Extensions {
    all: Vec<(Arc<dyn GrpcExtension>, &'static Shapes)>,
    methods: &'static [Method],
    /// The position in `methods` for each path.
    counters: BTreeMap<String, usize>,
}

/// A request's way to an extension.
pub(crate) struct Route {
    pub(crate) extension: Arc<dyn GrpcExtension>,
    pub(crate) method: GrpcMethod,
    pub(crate) counter: usize,
    pub(crate) weight: Weight,
}

impl Extensions {
    /// Called when the broker starts. Its tables are never freed.
    pub fn new(extensions: Vec<Arc<dyn GrpcExtension>>) -> Extensions {
        let copy = |own: &Method| Method { service: own.service.clone(), name: own.name.clone(), ..*own };
        let mut methods: Vec<Method> = METHODS.iter().map(copy).collect();
        let (mut all, mut counters) = (Vec::new(), BTreeMap::new());
        for extension in extensions {
            let files = FileDescriptorSet::decode(extension.descriptors());
            let files = files.expect("invariant: the build generated the descriptors");
            let services = files.file.iter().flat_map(|file| file.service.iter().map(move |it| (file, it)));
            for (file, service) in services {
                for method in &service.method {
                    let path = format!("/{}.{}/{}", file.package(), service.name(), method.name());
                    counters.insert(path, methods.len());
                    methods.push(Method {
                        service: service.name().to_owned(),
                        name: format!("{}.{}", extension.name(), method.name()),
                        is_stream: method.server_streaming(),
                    });
                }
            }
            all.push((extension, &*Box::leak(Box::new(Shapes::of(&files)))));
        }
        Extensions { all, methods: methods.leak(), counters }
    }

    /// [`METHODS`], followed by those of the extensions.
    pub fn methods(&self) -> &'static [Method] {
        self.methods
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &Arc<dyn GrpcExtension>> {
        self.all.iter().map(|(extension, _)| extension)
    }

    pub(crate) fn route(&self, path: &str) -> Option<Route> {
        self.all.iter().find_map(|(extension, shapes)| {
            let method = extension.method(path)?;
            Some(Route {
                extension: Arc::clone(extension),
                method,
                counter: self.counters.get(path).copied().unwrap_or(METHODS.len() - 1),
                weight: Weight::within(shapes, path, method.request_bytes_max),
            })
        })
    }
}
