//! The known issues that a run shows, and their descriptions.

use serde::Serialize;

use crate::Notices;
use crate::bundle::defect::{Defect, Page};

/// The sections of a finding's page that make sense outside this repository.
const SECTIONS: [&str; 4] = ["Cause", "Preconditions", "Workaround", "Upstream"];

/// The known issues that a verdict shows.
#[derive(Default)]
pub struct Known {
    pub notices: Notices,
    pub defects: Vec<Defect>,
}

/// Where a known issue is described.
#[derive(Debug, PartialEq, Eq, Serialize)]
#[serde(untagged)]
pub(super) enum Description {
    Site {
        title: String,
        url: String,
    },
    /// A page of this repository, which the reader may not have. Each section has a heading and a text.
    Embedded {
        title: &'static str,
        sections: Vec<(&'static str, String)>,
    },
}

impl Description {
    /// Returns `None` for a link that is neither an embedded page nor an HTTPS address.
    fn of(defect: &Defect) -> Option<Self> {
        let Some(page) = Page::of(defect) else {
            let url = Some(defect.link.clone()).filter(|it| it.starts_with("https://"))?;
            return Some(Self::Site { title: defect.title.clone().unwrap_or(url.clone()), url });
        };
        let sections = SECTIONS.map(|it| (it, page.section(it)));
        let sections = [("", page.introduction())].into_iter().chain(sections);
        let sections = sections.filter(|it| !it.1.is_empty()).collect();
        Some(Self::Embedded { title: page.title(), sections })
    }
}

impl Known {
    pub(super) fn descriptions(&self) -> Vec<Description> {
        let mut all = Vec::new();
        for found in self.defects.iter().filter_map(Description::of) {
            all.extend(Some(found).filter(|it| !all.contains(it)));
        }
        all
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn issue_links_once_to_its_embedded_page_or_its_site_and_to_nothing_else() {
        let page = "docs/findings/delayed-end-txn.md";
        let links = [page, page, "https://issues.example/1", "javascript:a", "notes.md"];
        let defects = links.map(|it| Defect { title: None, link: it.to_owned() }).into();
        let found = Known { defects, ..Known::default() }.descriptions();
        let [Description::Embedded { title, sections }, Description::Site { url, .. }] = &found[..]
        else {
            panic!("{found:?}")
        };
        assert_eq!((*title, &**url), ("A delayed EndTxn ends the next transaction", links[2]));
        assert_eq!(sections.iter().map(|it| it.0).skip(1).collect::<Vec<_>>(), SECTIONS);
    }
}
