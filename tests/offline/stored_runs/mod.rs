//! Compatibility with data stored by earlier releases (CONTRIBUTING.md, "Promises").

mod archive;
mod campaign_formats;
mod explanations;
mod facts;
mod follow_ups;
mod formats;
mod incidents;
mod program;
mod replays;
mod runs;
