//! A full-text index that stays in Rust, while Elixir has a handle to it.

#![forbid(unsafe_code)]

use std::sync::{Mutex, MutexGuard, PoisonError};

use beamline::port::Resource;
use beamline::prelude::*;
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

fn open(folder: String) -> tantivy::Result<Resource<Index>> {
    let mut schema = Schema::builder();
    let text = schema.add_text_field("text", TEXT | STORED);
    let index = tantivy::Index::open_or_create(MmapDirectory::open(folder)?, schema.build())?;
    let writer = Mutex::new(index.writer(WRITER_MEMORY)?);
    let parser = QueryParser::for_index(&index, vec![text]);
    Ok(Resource::new(Index { writer, reader: index.reader()?, parser, text }))
}

fn add(index: Resource<Index>, text: String) -> tantivy::Result<()> {
    index.writer().add_document(doc!(index.text => text))?;
    Ok(())
}

fn commit(index: Resource<Index>) -> tantivy::Result<()> {
    index.writer().commit()?;
    index.reader.reload()
}

fn find(index: Resource<Index>, query: String) -> tantivy::Result<Vec<String>> {
    let query = index.parser.parse_query(&query)?;
    let searcher = index.reader.searcher();
    let mut texts = Vec::new();
    for (_score, address) in searcher.search(&query, &TopDocs::with_limit(MAX_RESULTS))? {
        let document: TantivyDocument = searcher.doc(address)?;
        texts.extend(document.get_first(index.text).and_then(|value| value.as_str()).map(str::to_owned));
    }
    Ok(texts)
}

fn main() {
    let module = Module::new("Elixir.Search")
        .blocking("open", |folder| open(folder).map_err(Raise::from_error))
        .doc("Opens or creates the index in a folder. It stays open until the calling process exits or closes it.")
        .returns::<Resource<Index>>()
        .blocking("add", |index, text| add(index, text).map_err(Raise::from_error))
        .doc("Adds a text, which can be found after the next commit.")
        .blocking("commit", |index| commit(index).map_err(Raise::from_error))
        .blocking("find", |index, query| find(index, query).map_err(Raise::from_error))
        .doc("Returns the ten best matches.")
        .returns::<Vec<String>>()
        .blocking("os_pid", || Ok(std::process::id()));
    beamline::port::serve(module)
}
