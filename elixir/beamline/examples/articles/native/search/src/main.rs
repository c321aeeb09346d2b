//! A full-text index that stays in Rust, while Elixir has a handle to it.

#![forbid(unsafe_code)]

use std::sync::{Mutex, MutexGuard, PoisonError};

use beamline::Outcome;
use beamline::port::Resource;
use tantivy::collector::TopDocs;
use tantivy::directory::MmapDirectory;
use tantivy::query::QueryParser;
use tantivy::schema::{Field, STORED, Schema, TEXT, Value};
use tantivy::{IndexReader, IndexWriter, TantivyDocument, doc};

const WRITER_MEMORY: usize = 50 << 20;
const MAX_RESULTS: usize = 10;

struct Index {
    writer: Mutex<IndexWriter>,
    reader: IndexReader,
    parser: QueryParser,
    text: Field,
}

impl Index {
    fn writer(&self) -> MutexGuard<'_, IndexWriter> {
        self.writer.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

struct Search;

#[beamline::service(name = "Elixir.Search")]
impl Search {
    /// Opens or creates the index in a folder. It stays open until the calling process exits or closes it.
    #[blocking]
    pub fn open(&self, folder: String) -> Outcome<Resource<Index>> {
        let mut schema = Schema::builder();
        let text = schema.add_text_field("text", TEXT | STORED);
        let index = tantivy::Index::open_or_create(MmapDirectory::open(folder)?, schema.build())?;
        let writer = Mutex::new(index.writer(WRITER_MEMORY)?);
        let parser = QueryParser::for_index(&index, vec![text]);
        Ok(Resource::new(Index { writer, reader: index.reader()?, parser, text }))
    }

    /// Adds a text, which can be found after the next commit.
    #[blocking]
    pub fn add(&self, index: Resource<Index>, text: String) -> Outcome {
        index.writer().add_document(doc!(index.text => text))?;
        Ok(())
    }

    #[blocking]
    pub fn commit(&self, index: Resource<Index>) -> Outcome {
        index.writer().commit()?;
        Ok(index.reader.reload()?)
    }

    /// Returns the ten best matches.
    #[blocking]
    pub fn find(&self, index: Resource<Index>, query: String) -> Outcome<Vec<String>> {
        let query = index.parser.parse_query(&query)?;
        let searcher = index.reader.searcher();
        let mut texts = Vec::new();
        for (_score, address) in searcher.search(&query, &TopDocs::with_limit(MAX_RESULTS).order_by_score())? {
            let document: TantivyDocument = searcher.doc(address)?;
            texts.extend(document.get_first(index.text).and_then(|value| value.as_str()).map(str::to_owned));
        }
        Ok(texts)
    }

    pub async fn os_pid(&self) -> u32 {
        std::process::id()
    }
}

fn main() {
    beamline::port::serve(Search.into())
}
