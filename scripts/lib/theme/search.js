// SPDX-License-Identifier: PostgreSQL
//
// The search of the manual. A hit is a section that has all words of the query, or that quotes a message which the
// query contains. Words count most in a heading, and in the order of the query. No query leaves the browser.

/**
 * The entries of search-index.js, which manual.py writes. A passage is a paragraph, list item, table row or code block.
 * Its quotes are its inline code. A row or item that defines something has that as its subject, and may have an anchor.
 * @typedef {{text: string, quotes: string[], subject: string, anchor: string}} Passage
 * @typedef {{page: string, anchor: string, titles: string[], passages: Passage[]}} Section
 *
 * A key is a text as keyOf() returns it. The titles go from the page's down to the section's own.
 * @typedef {{passage: Passage, text: string, quotes: string[], messages: string[], subject: string}} PassageKeys
 * @typedef {{section: Section, title: string, titles: string, text: string, passages: PassageKeys[]}} SectionKeys
 * @typedef {{text: string, phrase: string, terms: string[], pairs: string[]}} Query
 * @typedef {{section: Section, passage: Passage | undefined, score: number}} Hit
 */

const maxHits = 20;
const excerptLength = 220;
const optionalWords = new Set(
    "a an and are be can do does for how i in is it my of on or the to what when why with".split(" "));

/** @type {SectionKeys[]} */
let sections = [];
let allWords = ""; // of the manual, as they are written
/** @type {Promise<void> | undefined} */
let loading;

// ---- words ----

/** @param {string} text */
function wordsOf(text) {
    return text.toLowerCase().match(/[a-z0-9]+/g) ?? [];
}

/**
 * Returns the same stem for "balance", "balanced" and "balancing", and for "db1" and "db2".
 * @param {string} word
 */
function stemOf(word) {
    return word.replace(/^db\d$/, "db")
        .replace(/(..)ies$/, "$1y")
        .replace(/(..[^su])s$/, "$1")
        .replace(/(...)(ing|ed|e)$/, "$1")
        .replace(/([gpn])\1$/, "$1");
}

/**
 * Returns the stems with a space around each, so that includes() finds only whole words.
 * @param {string} text
 */
function keyOf(text) {
    return ` ${wordsOf(text).map(stemOf).join(" ")} `;
}

/**
 * A message has several words, or is a code such as disk_full. Commands, SQL, options and the names of pg_ha's
 * objects are no messages.
 * @param {string} quote
 */
function isMessage(quote) {
    return / |^[a-z]+_\w+$/.test(quote) && !/^(pg_hactl |[A-Z]{2,} |-|(pg_)?ha_\w+$)/.test(quote);
}

/** @param {Section} section @returns {SectionKeys} */
function keysOf(section) {
    const passages = section.passages.map((passage) => ({
        passage,
        text: keyOf(passage.text),
        quotes: passage.quotes.map(keyOf),
        messages: passage.quotes.filter(isMessage).map(keyOf),
        subject: keyOf(passage.subject),
    }));
    const title = keyOf(section.titles[section.titles.length - 1]);
    const titles = keyOf(section.titles.join(" "));
    return { section, title, titles, text: titles + passages.map(({ text }) => text).join(""), passages };
}

/**
 * The reader may still be typing, so an unknown last word stands for its most frequent completion.
 * @param {string} text
 */
function completed(text) {
    const last = text.match(/\S*[a-z0-9]$/i)?.[0];
    const key = keyOf(last ?? "");
    if (!last || sections.some((section) => section.text.includes(key))) {
        return text;
    }
    /** @type {Map<string, number>} */
    const counts = new Map();
    for (const [, rest] of allWords.matchAll(new RegExp(` ${wordsOf(last).join(" ")}(\\w+)`, "g"))) {
        counts.set(rest, (counts.get(rest) ?? 0) + 1);
    }
    return text + ([...counts].sort((a, b) => b[1] - a[1])[0]?.[0] ?? "");
}

/**
 * A term is what stands between spaces, so the parts of pg_ha.peers or point-in-time must follow each other.
 * @param {string} text @returns {Query}
 */
function queryOf(text) {
    const all = text.split(/\s+/).filter((term) => wordsOf(term).length > 0);
    const needed = all.filter((term) => !optionalWords.has(wordsOf(term).join(" ")));
    const pairs = all.slice(1).map((term, i) => keyOf(`${all[i]} ${term}`));
    return { text: all.join(" "), phrase: keyOf(text), terms: (needed.length > 0 ? needed : all).map(keyOf), pairs };
}

// ---- ranking ----

/**
 * Returns the share of the keys that the text has.
 * @param {string[]} keys @param {string} text
 */
function shareIn(keys, text) {
    return keys.filter((key) => text.includes(key)).length / Math.max(keys.length, 1);
}

/**
 * Returns 1 if the text is the phrase, less the more other words it has, and 0 if it lacks the phrase.
 * @param {string} phrase @param {string} text
 */
function coverage(phrase, text) {
    return text.includes(phrase) ? phrase.length / text.length : 0;
}

/** @param {string} key */
function withoutValues(key) {
    return key.replace(/ (\d+|db)(?= )/g, "");
}

/**
 * A pasted line of a log has more words than the manual quotes, and other values. Returns the length in words of the
 * passage's longest message that the query contains. Fewer than three words are no evidence.
 * @param {Query} query @param {PassageKeys} passage
 */
function quotedWords(query, passage) {
    const contained = passage.messages.map(withoutValues).filter((key) => withoutValues(query.phrase).includes(key));
    return Math.max(0, ...contained.map((key) => wordsOf(key).length).filter((length) => length >= 3));
}

/**
 * A row or item defines the name with which it begins, such as --max-lag in "--max-lag MB".
 * @param {Query} query @param {Passage} passage
 */
function defines(query, passage) {
    return /^-|_/.test(query.text) && passage.subject.split(", ").some(
        (name) => `${name.replace(/[({].*/, "")} `.startsWith(`${query.text} `));
}

/** @param {Query} query @param {PassageKeys} passage */
function passageScore(query, passage) {
    return 2 * shareIn(query.terms, passage.text)
        + 2 * shareIn(query.pairs, passage.text)
        + (passage.text.includes(query.phrase) ? 3 : 0)
        + (passage.quotes.includes(query.phrase) ? 1 : 0)
        + 4 * coverage(query.phrase, passage.subject)
        + (defines(query, passage.passage) ? 4 : 0);
}

/** @param {Query} query @param {SectionKeys} keys */
function headingScore(query, keys) {
    const isPage = keys.section.titles.length === 1;
    const words = keys.title.trim().split(" ").filter((word) => !optionalWords.has(word)).map((word) => ` ${word} `);
    return 3 * shareIn(query.terms, keys.title)
        + 3 * shareIn(query.terms, keys.titles) * (1 + shareIn(words, query.phrase))
        + (keys.title.includes(query.phrase) ? 4 : 0)
        + (isPage && keys.title.includes(query.phrase) ? 3 : 0)
        + (isPage && keys.text.includes(query.phrase) ? 2 : 0); // the introduction says what a page is about
}

/**
 * A section that often uses the words is probably about them. Returns less than 2.
 * @param {Query} query @param {SectionKeys} keys
 */
function frequencyScore(query, keys) {
    const count = Math.min(...query.terms.map((term) => keys.text.split(term).length - 1));
    return 2 * count / (count + 1 + keys.text.length / 1000);
}

/** @param {Query} query @param {SectionKeys} keys @param {boolean} mayQuote @returns {Hit[]} */
function hitIn(query, keys, mayQuote) {
    const hasAllWords = shareIn(query.terms, keys.text) === 1;
    const scored = keys.passages.map((each) => {
        const quoted = mayQuote ? quotedWords(query, each) : 0;
        return { passage: each.passage, quoted, score: passageScore(query, each) + Math.min(quoted, 6) };
    });
    if (!hasAllWords && !scored.some(({ quoted }) => quoted > 0)) {
        return [];
    }
    const [best] = scored.sort((a, b) => b.score - a.score);
    let score = (best?.score ?? 0) + headingScore(query, keys) + frequencyScore(query, keys);
    // Other pages also quote a message, but this one says what to do about it.
    const isQuoted = best?.quoted > 0 || keys.passages.some(({ messages }) => messages.includes(query.phrase));
    if (isQuoted && keys.section.page === "docs/troubleshooting.html") {
        score += 5;
    }
    // The changelog mentions nearly everything, and explains little.
    if (keys.section.page === "CHANGELOG.html") {
        score *= 0.7;
    }
    // A reader who has found the heading wants the section from its beginning.
    const isByHeading = shareIn(query.terms, keys.title) === 1;
    return [{ section: keys.section, passage: isByHeading ? undefined : best?.passage, score }];
}

/** @param {Query} query */
function hitsOf(query) {
    // If the manual has the query word for word, a quote of only a part of it is no better answer.
    const mayQuote = !sections.some(({ text }) => text.includes(query.phrase));
    const candidates = sections.filter(({ text }) => mayQuote || shareIn(query.terms, text) === 1);
    return candidates.flatMap((keys) => hitIn(query, keys, mayQuote)).sort((a, b) => b.score - a.score);
}

// ---- the dialog ----

const dialog = /** @type {HTMLDialogElement} */ (document.getElementById("search"));
const input = /** @type {HTMLInputElement} */ (document.getElementById("query"));
const statusLine = /** @type {HTMLElement} */ (document.getElementById("search-status"));
const hitList = /** @type {HTMLElement} */ (document.getElementById("hits"));

/** @param {string} tag @param {(Node | string)[]} children */
function element(tag, ...children) {
    const result = document.createElement(tag);
    result.append(...children);
    return result;
}

/**
 * Returns the text from shortly before the first word of the query, with these words marked.
 * @param {string} text @param {Query} query
 */
function excerpt(text, query) {
    const terms = query.terms.join("");
    const isWanted = (/** @type {string} */ piece) => /^[a-z0-9]/i.test(piece) && terms.includes(keyOf(piece));
    const pieces = text.split(/([a-z0-9]+)/i);
    const first = text.length > excerptLength ? Math.max(0, pieces.findIndex(isWanted) - 16) : 0;
    const rest = pieces.slice(first).join("");
    const shown = rest.length > excerptLength ? rest.slice(0, excerptLength).replace(/\s+\S*$/, " …") : rest;
    const marked = shown.split(/([a-z0-9]+)/i).map((piece) => (isWanted(piece) ? element("mark", piece) : piece));
    return element("p", first > 0 ? "… " : "", ...marked);
}

/** @param {Hit} hit @param {Query} query */
function itemOf({ section, passage }, query) {
    const link = element("a", element("strong", section.titles.join(" › ")),
        excerpt((passage ?? section.passages[0])?.text ?? "", query));
    link.setAttribute("href", `${dialog.dataset.top}${section.page}#${passage?.anchor || section.anchor}`);
    return element("li", link);
}

function showHits() {
    if (sections.length === 0) {
        return;
    }
    const query = queryOf(completed(input.value));
    const hits = query.terms.length > 0 ? hitsOf(query) : [];
    hitList.replaceChildren(...hits.slice(0, maxHits).map((hit) => itemOf(hit, query)));
    hitList.scrollTop = 0;
    if (hits.length > maxHits) {
        statusLine.textContent = `The best ${maxHits} of ${hits.length} sections`;
    } else if (hits.length > 0) {
        statusLine.textContent = hits.length === 1 ? "1 section" : `${hits.length} sections`;
    } else {
        statusLine.textContent = query.terms.length > 0 ? "No section has all of these words. Try fewer." : "";
    }
}

async function loadIndex() {
    statusLine.textContent = "Loading the index …";
    const script = document.createElement("script");
    script.src = `${dialog.dataset.top}search-index.js`;
    await new Promise((resolve, reject) => {
        script.onload = resolve;
        script.onerror = reject;
        document.head.append(script);
    });
    const index = /** @type {Section[]} */ (Reflect.get(window, "manualSections"));
    sections = index.map(keysOf);
    const texts = index.flatMap(({ titles, passages }) => [...titles, ...passages.map(({ text }) => text)]);
    allWords = ` ${wordsOf(texts.join(" ")).join(" ")}`;
    showHits();
}

function openSearch() {
    dialog.showModal();
    input.select();
    loading = loading ?? loadIndex().catch(() => {
        statusLine.textContent = "The index could not be loaded. Open the search again to retry.";
        loading = undefined;
    });
}

document.getElementById("open-search")?.addEventListener("click", openSearch);
document.getElementById("close-search")?.addEventListener("click", () => dialog.close());
input.addEventListener("input", showHits);

document.addEventListener("keydown", (event) => {
    if (event.key === "/" && !dialog.open) {
        event.preventDefault();
        openSearch();
    }
});

// A click on the backdrop has the dialog as its target. A hit on the same page loads no new page that would close it.
dialog.addEventListener("click", ({ target }) => {
    if (target === dialog || (target instanceof Element && target.closest("a"))) {
        dialog.close();
    }
});

dialog.addEventListener("keydown", (event) => {
    event.stopPropagation(); // the theme turns the page at keys such as "n"
    const stops = [input, ...hitList.querySelectorAll("a")];
    const current = stops.findIndex((stop) => stop === event.target);
    if (event.key === "ArrowDown" || event.key === "ArrowUp") {
        event.preventDefault();
        stops[current + (event.key === "ArrowDown" ? 1 : -1)]?.focus();
    } else if (event.key === "Enter" && event.target === input) {
        event.preventDefault();
        stops[1]?.click();
    }
});

// An address may carry a query, as in index.html?q=replication+lag.
input.value = new URLSearchParams(location.search).get("q") ?? "";
if (input.value) {
    openSearch();
}
