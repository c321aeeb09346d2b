// Keeps an open page up to date. The server sends the page's new <main>, and only the parts that differ are replaced,
// which preserves focus, selection, scroll positions and open <details>. Pages work without this script, but have to be
// reloaded by hand.
"use strict";

(() => {
  const main = () => document.getElementById("main");
  const state = document.getElementById("live");
  const minRetryDelay = 1000;
  const maxRetryDelay = 15000;
  let source = null;
  let retryDelay = minRetryDelay;
  let timer = null;
  // Elements such as half-filled forms opt out of updates for as long as their `data-keep` has the same value.
  const isPreserved = (old, fresh) => old.hasAttribute("data-keep") && old.dataset.keep === fresh.dataset.keep;

  const setStatus = (kind, text) => {
    if (!state) return;
    state.dataset.state = kind;
    state.textContent = text;
  };

  // Makes `old` equal to `fresh` with as few changes as possible.
  const morph = (old, fresh) => {
    if (isPreserved(old, fresh)) return;
    attributes(old, fresh);
    children(old, fresh);
  };

  const attributes = (old, fresh) => {
    const isOpenable = old.tagName === "DETAILS" || old.tagName === "DIALOG";
    for (const { name, value } of fresh.attributes) {
      if (isOpenable && name === "open") continue;
      if (old.getAttribute(name) !== value) old.setAttribute(name, value);
    }
    for (const { name } of [...old.attributes]) {
      if (isOpenable && name === "open") continue;
      if (!fresh.hasAttribute(name)) old.removeAttribute(name);
    }
  };

  const key = (node) => (node.nodeType === Node.ELEMENT_NODE && node.id ? node.id : null);

  const canMorph = (one, other) =>
    one.nodeType === other.nodeType && one.nodeName === other.nodeName && key(one) === key(other);

  const children = (old, fresh) => {
    const byKey = new Map();
    for (const child of old.childNodes) if (key(child)) byKey.set(key(child), child);
    const freshKeys = new Set();
    for (const child of fresh.childNodes) if (key(child)) freshKeys.add(key(child));
    let cursor = old.firstChild;
    for (const child of [...fresh.childNodes]) {
      // Remove keyed nodes that are not in the new page.
      while (cursor && key(cursor) && !freshKeys.has(key(cursor))) {
        const next = cursor.nextSibling;
        cursor.remove();
        cursor = next;
      }
      const existing = key(child) ? byKey.get(key(child)) : null;
      if (existing && canMorph(existing, child)) {
        // Moving a node makes it lose focus, so only move it if it is out of place.
        if (existing === cursor) cursor = cursor.nextSibling;
        else old.insertBefore(existing, cursor);
        update(existing, child);
      } else if (cursor && !key(cursor) && canMorph(cursor, child)) {
        const next = cursor.nextSibling;
        update(cursor, child);
        cursor = next;
      } else {
        old.insertBefore(document.importNode(child, true), cursor);
      }
    }
    while (cursor) {
      const next = cursor.nextSibling;
      cursor.remove();
      cursor = next;
    }
  };

  const update = (old, fresh) => {
    if (old.nodeType === Node.ELEMENT_NODE) {
      if (!old.isEqualNode(fresh)) morph(old, fresh);
    } else if (old.nodeValue !== fresh.nodeValue) {
      old.nodeValue = fresh.nodeValue;
    }
  };

  const show = ({ title, main: text }, version) => {
    const fresh = new DOMParser().parseFromString(text, "text/html").body;
    const target = main();
    const focused = document.activeElement;
    children(target, fresh);
    target.dataset.version = version;
    document.title = title;
    // An element that moved to another parent was recreated.
    const successor = focused?.isConnected ? focused : document.getElementById(focused?.id);
    if (successor && successor !== document.activeElement) successor.focus({ preventScroll: true });
    document.dispatchEvent(new CustomEvent("beamline:shown"));
  };

  const eventsUrl = () => {
    const url = new URL(window.location.href);
    url.hash = "";
    url.searchParams.set("version", main().dataset.version || "");
    url.searchParams.set("patches", "");
    return url;
  };

  const close = () => {
    if (source) source.close();
    source = null;
    clearTimeout(timer);
  };

  const open = () => {
    close();
    // EventSource requests text/event-stream, so the page's own URL returns its events.
    source = new EventSource(eventsUrl());
    source.addEventListener("open", () => {
      retryDelay = minRetryDelay;
      setStatus("on", "live");
    });
    // A patch replaces some parts of the stream's previous content, split at every "<".
    let parts = [];
    const receive = (event) => {
      const data = JSON.parse(event.data);
      if (event.type === "page") parts = data.main.split("<");
      else for (const [index, part] of data.parts) parts[index] = part;
      show({ title: data.title, main: parts.join("<") }, event.lastEventId);
      setStatus("on", "live");
    };
    source.addEventListener("page", receive);
    source.addEventListener("patch", receive);
    source.addEventListener("over", onSessionExpired);
    source.addEventListener("error", () => {
      const isRefused = source && source.readyState === EventSource.CLOSED;
      close();
      setStatus("off", "reconnecting");
      timer = setTimeout(open, retryDelay);
      retryDelay = Math.min(retryDelay * 2, maxRetryDelay);
      if (isRefused) showRejection();
    });
  };

  // Reloading leads to the sign-in page. A script with unsent edits cancels the reload so that they are not lost. The
  // page then resumes once the user signs in from another tab.
  const onSessionExpired = () => {
    setStatus("off", "session expired");
    if (document.dispatchEvent(new CustomEvent("beamline:over", { cancelable: true }))) window.location.reload();
  };

  // EventSource does not expose why a request was rejected, so repeat the request with fetch.
  const showRejection = async () => {
    const stop = new AbortController();
    try {
      const response = await fetch(eventsUrl(), { headers: { accept: "text/event-stream" }, signal: stop.signal });
      if (response.status === 401) onSessionExpired();
      else if (!response.ok) setStatus("off", (await response.json()).error);
    } catch {
      // The server is unreachable. Keep showing "reconnecting".
    } finally {
      stop.abort();
    }
  };

  // Browsers allow six connections per host, so background tabs release theirs.
  const syncConnection = () => {
    if (!main() || !main().hasAttribute("data-version")) return;
    if (document.visibilityState === "visible") open();
    else close();
  };
  document.addEventListener("visibilitychange", syncConnection);
  window.addEventListener("pageshow", syncConnection);
  window.addEventListener("pagehide", close);
  window.addEventListener("offline", () => setStatus("off", "offline"));
  window.addEventListener("online", syncConnection);
  // Another script detected that the user signed in again.
  document.addEventListener("beamline:entered", syncConnection);

  // Close menus on an outside click, when the focus leaves them, or on Escape.
  const menus = () => document.querySelectorAll("details.menu[open]");
  const closeOtherMenus = ({ target }) => {
    for (const menu of menus()) if (!menu.contains(target)) menu.open = false;
  };
  document.addEventListener("click", closeOtherMenus);
  document.addEventListener("keyup", (event) => event.key === "Tab" && closeOtherMenus(event));
  document.addEventListener("keydown", (event) => {
    if (event.key === "Escape") {
      for (const menu of menus()) {
        menu.open = false;
        menu.querySelector("summary").focus();
      }
    } else if (event.key === "/" && !event.ctrlKey && !event.metaKey && !event.altKey && !isTyping(event.target)) {
      const search = document.querySelector("input[type=search]");
      if (search) {
        event.preventDefault();
        search.focus();
        search.select();
      }
    }
  });
  // Submit a picker's form on change. Without JavaScript, the user clicks its button.
  document.addEventListener("change", (event) => {
    const picker = event.target.closest("[data-submit]");
    if (picker && picker.form) picker.form.requestSubmit();
  });
  const isTyping = (element) => element.isContentEditable || /^(INPUT|TEXTAREA|SELECT)$/.test(element.tagName);
})();
