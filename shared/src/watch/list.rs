//! Reads a list from the API server, one object at a time. Users control the size of objects, and a page
//! of them does not fit into memory.

use futures::{AsyncBufRead, AsyncBufReadExt};
use kube::api::{ListParams, Request};
use kube::core::ListMeta;
use kube::{Api, Error};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use std::pin::Pin;

/// Objects in one response.
const PAGE_SIZE: u32 = 200;
/// Limit of one object in bytes, and of the rest of a page. etcd stores 1.5 MiB by default, in a denser format.
const MAX_OBJECT_LEN: usize = 32 << 20;

/// A list that is being read.
pub struct ObjectList<K> {
    api: Api<K>,
    params: ListParams,
    page: Option<(Pin<Box<dyn AsyncBufRead + Send>>, ItemSplitter)>,
    /// Known after the last page.
    resource_version: Option<String>,
}

/// A page without its objects.
#[derive(Deserialize)]
struct Page {
    metadata: ListMeta,
}

impl<K: kube::Resource + Clone + DeserializeOwned> ObjectList<K> {
    /// Lists the objects that `params` select. Nothing is requested yet.
    #[must_use]
    pub fn new(api: Api<K>, params: ListParams) -> Self {
        let params = ListParams { limit: params.limit.or(Some(PAGE_SIZE)), ..params };
        Self { api, params, page: None, resource_version: None }
    }

    /// Returns the version of the list once it is read to its end.
    pub(super) fn resource_version(&self) -> Option<&str> {
        self.resource_version.as_deref()
    }

    /// Returns the next object; `None` at the end. Has no time limit.
    ///
    /// # Errors
    /// A request has failed, or its response is no list.
    pub async fn next(&mut self) -> Result<Option<K>, Error> {
        while self.resource_version.is_none() {
            let Some((body, splitter)) = &mut self.page else {
                let request = Request::new(self.api.resource_url()).list(&self.params);
                let (client, request) =
                    (self.api.clone().into_client(), request.map_err(Error::BuildRequest)?);
                self.page = Some((
                    Box::pin(client.request_stream(request).await?),
                    ItemSplitter::default(),
                ));
                continue;
            };
            let bytes = body.fill_buf().await.map_err(Error::ReadEvents)?;
            if bytes.is_empty() {
                let Page { metadata } =
                    serde_json::from_slice(&splitter.rest).map_err(Error::SerdeError)?;
                self.page = None;
                self.params.continue_token = metadata.continue_.filter(|token| !token.is_empty());
                let is_last = self.params.continue_token.is_none();
                self.resource_version =
                    is_last.then(|| metadata.resource_version.unwrap_or_default());
                continue;
            }
            let (used, item) = splitter.split(bytes);
            body.consume_unpin(used);
            if let Some(item) = item {
                return serde_json::from_slice(&item).map(Some).map_err(Error::SerdeError);
            }
            if splitter.item.len().max(splitter.rest.len()) > MAX_OBJECT_LEN {
                return Err(Error::LinesCodecMaxLineLengthExceeded);
            }
        }
        Ok(None)
    }
}

/// Takes the objects out of the only array in a JSON object.
#[derive(Default)]
struct ItemSplitter {
    depth: usize,
    in_array: bool,
    in_string: bool,
    is_escaped: bool,
    /// The object that is being read.
    item: Vec<u8>,
    /// The document with an empty array.
    rest: Vec<u8>,
}

impl ItemSplitter {
    /// Reads `bytes` up to the end of the next object. Returns how many were used, and that object.
    fn split(&mut self, bytes: &[u8]) -> (usize, Option<Vec<u8>>) {
        for (index, byte) in bytes.iter().enumerate() {
            let before = self.depth;
            match byte {
                _ if self.is_escaped => self.is_escaped = false,
                b'\\' => self.is_escaped = true,
                b'"' => self.in_string = !self.in_string,
                _ if self.in_string => {}
                b'{' | b'[' => self.depth += 1,
                b'}' | b']' => self.depth = before.saturating_sub(1),
                _ => {}
            }
            if before.min(self.depth) < 2 || !self.in_array {
                self.in_array = *byte == b'[' && (before, self.depth) == (1, 2);
                self.rest.push(*byte);
            } else if before.max(self.depth) > 2 {
                self.item.push(*byte);
                if self.depth == 2 {
                    return (index + 1, Some(std::mem::take(&mut self.item)));
                }
            }
        }
        (bytes.len(), None)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{Value, json};

    fn items_of(splitter: &mut ItemSplitter, mut bytes: &[u8]) -> Vec<Value> {
        let mut found = Vec::new();
        while !bytes.is_empty() {
            let (used, item) = splitter.split(bytes);
            found.extend(item.map(|bytes| serde_json::from_slice::<Value>(&bytes).unwrap()));
            bytes = &bytes[used..];
        }
        found
    }

    #[test]
    fn objects_are_parsed_across_any_chunk_boundary() {
        let items = json!([{"a": "}]\"\\", "b": [{"c": []}, 1]}, {}, {"[": "{"}]);
        let page = json!({"kind": "[{", "items": items, "metadata": {"continue": "x"}});
        for text in [page.to_string(), format!("{page:#}")] {
            for size in 1..text.len() {
                let mut splitter = ItemSplitter::default();
                let chunks = text.as_bytes().chunks(size);
                let found: Vec<_> =
                    chunks.flat_map(|chunk| items_of(&mut splitter, chunk)).collect();
                assert_eq!(json!(found), items);
                let rest: Value = serde_json::from_slice(&splitter.rest).unwrap();
                assert_eq!(rest, json!({"kind": "[{", "items": [], "metadata": {"continue": "x"}}));
            }
        }
    }
}
