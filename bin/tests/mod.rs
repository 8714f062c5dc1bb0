//! Tests that need the private parts of both programs.

mod documents;
