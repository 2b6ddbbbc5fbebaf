//! Records that verify themselves.
//!
//! | file | purpose |
//! |---|---|
//! | `stamp.rs` | the text that identifies a record and determines its other bytes |
//! | `codec.rs` | derives a record from its stamp, and compares a read record with that |
//! | `writer.rs` | chooses the size, key and headers of a producer's records |
//! | `batch.rs` | parses the record batches of Fetch responses and log segments |
//! | `verifier.rs` | records the comparisons of all readers in the history |

pub(crate) mod batch;
pub(crate) mod codec;
pub(crate) mod stamp;
pub(crate) mod verifier;
pub(crate) mod writer;
