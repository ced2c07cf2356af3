//! Objects of which only a few fields are parsed. That saves time, and the code for all others.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use kube::Resource;
use serde::Deserialize;
use std::borrow::Cow;
use std::marker::PhantomData;

/// An object of the kind `K`, with the fields `F` of its `spec` and of its `status`.
#[derive(Debug, Clone, Deserialize)]
#[serde(bound = "F: Deserialize<'de> + Default")]
pub(crate) struct PartialObject<K, F> {
    pub(crate) metadata: ObjectMeta,
    #[serde(default)]
    pub(crate) spec: F,
    #[serde(default)]
    pub(crate) status: F,
    #[serde(skip)]
    kind: PhantomData<K>,
}

impl<K: k8s_openapi::Resource, F> Resource for PartialObject<K, F> {
    type DynamicType = ();
    type Scope = K::Scope;

    fn kind((): &()) -> Cow<'_, str> {
        K::KIND.into()
    }

    fn group((): &()) -> Cow<'_, str> {
        K::GROUP.into()
    }

    fn version((): &()) -> Cow<'_, str> {
        K::VERSION.into()
    }

    fn plural((): &()) -> Cow<'_, str> {
        K::URL_PATH_SEGMENT.into()
    }

    fn meta(&self) -> &ObjectMeta {
        &self.metadata
    }

    fn meta_mut(&mut self) -> &mut ObjectMeta {
        &mut self.metadata
    }
}
