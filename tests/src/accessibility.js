// Returns the accessibility problems of the current page as a list of sentences. Checks control names, heading order,
// contrast in the current colour scheme, and focus visibility. Opens all <details> so that menus are checked too.

const problems = new Set();
const all = (selector, root = document) => [...root.querySelectorAll(selector)];
const describe = (element) => {
  const start = element.outerHTML.slice(0, 120).replace(/\s+/g, " ");
  return element.id ? `#${element.id}: ${start}` : start;
};
const report = (what, element) => problems.add(`${what}: ${describe(element)}`);

const noAnimations = new CSSStyleSheet();
noAnimations.replaceSync("*, *::before, *::after { transition: none !important; animation: none !important }");
document.adoptedStyleSheets = [...document.adoptedStyleSheets, noAnimations];
for (const details of all("details")) details.open = true;
const isVisible = (element) => {
  const box = element.getBoundingClientRect();
  return element.checkVisibility({ visibilityProperty: true }) && box.width > 1 && box.height > 1;
};

// Names.

const textOf = (node) => {
  if (node.nodeType === Node.TEXT_NODE) return node.nodeValue;
  if (node.nodeType !== Node.ELEMENT_NODE || node.getAttribute("aria-hidden") === "true") return "";
  return node.getAttribute("alt") || [...node.childNodes].map(textOf).join("");
};
const nameOf = (element) => {
  const ids = (element.getAttribute("aria-labelledby") || "").split(/\s+/).filter(Boolean);
  const by = ids.map((id) => document.getElementById(id)?.textContent || "").join(" ");
  return (by || element.getAttribute("aria-label") || "").trim();
};
const isHidden = (element) => element.closest('[aria-hidden="true"]');

for (const field of all("input:not([type=hidden]), select, textarea")) {
  const labels = [...(field.labels || [])].map((label) => label.textContent).join(" ");
  if (!nameOf(field) && !labels.trim()) report("a field without a label", field);
}
for (const element of all("a[href], button, summary, [role=button]")) {
  if (!isHidden(element) && !nameOf(element) && !textOf(element).trim()) report("a control without a name", element);
}
for (const picture of all("img:not([alt])")) report("an image without alt text", picture);
for (const picture of all("svg")) {
  const isNamed = nameOf(picture) || picture.querySelector(":scope > title")?.textContent.trim();
  if (!isHidden(picture) && !isNamed) report("an SVG that is neither named nor hidden", picture);
}
for (const region of all("[role=region], nav, section[aria-labelledby]")) {
  if (!nameOf(region)) report("a region without a name", region);
}
for (const head of all("thead th, tbody th")) if (!head.scope) report("a table header without a scope", head);

// Structure.

if (!document.documentElement.lang) problems.add("the page has no language");
if (!document.title.trim()) problems.add("the page has no title");
if (all("main").length !== 1) problems.add("the page must have exactly one <main>");
const ids = all("[id]").map((element) => element.id);
for (const id of ids) if (ids.indexOf(id) !== ids.lastIndexOf(id)) problems.add(`two elements have the id ${id}`);
for (const attribute of ["for", "aria-labelledby", "aria-describedby", "aria-controls"]) {
  for (const element of all(`[${attribute}]`)) {
    const missing = element.getAttribute(attribute).split(/\s+/).filter((id) => !document.getElementById(id));
    if (missing.length > 0) report(`${attribute} refers to a missing element`, element);
  }
}
// A sidebar may come before the main heading.
let level = 1;
for (const heading of all("h1, h2, h3, h4, h5, h6").filter((heading) => heading.checkVisibility())) {
  const next = Number(heading.tagName[1]);
  if (next > level + 1) report(`a heading of level ${next} after one of level ${level}`, heading);
  level = next;
}
if (all("h1").length !== 1) problems.add("the page must have exactly one <h1>");

// Contrast.

const canvas = Object.assign(document.createElement("canvas"), { width: 1, height: 1 }).getContext("2d", {
  willReadFrequently: true,
});
const colourCache = new Map();
const colour = (text) => {
  if (!colourCache.has(text)) {
    canvas.clearRect(0, 0, 1, 1);
    canvas.fillStyle = text;
    canvas.fillRect(0, 0, 1, 1);
    const [red, green, blue, alpha] = canvas.getImageData(0, 0, 1, 1).data;
    colourCache.set(text, [red, green, blue, alpha / 255]);
  }
  return colourCache.get(text);
};
const over = ([r, g, b, alpha], background) => [r, g, b].map((part, at) => part * alpha + background[at] * (1 - alpha));
const luminance = (parts) => {
  const [r, g, b] = parts.map((part) => part / 255).map((part) => (part <= 0.04045 ? part / 12.92 : ((part + 0.055) / 1.055) ** 2.4));
  return 0.2126 * r + 0.7152 * g + 0.0722 * b;
};
const background = (element) => {
  if (!element) return [255, 255, 255];
  return over(colour(getComputedStyle(element).backgroundColor), background(element.parentElement));
};
// A translucent element blends with its background. A fully transparent one is checked as it appears on hover or focus.
const faded = (element, shown) => {
  for (let at = element; at; at = at.parentElement) {
    const opacity = Number(getComputedStyle(at).opacity);
    if (opacity > 0 && opacity < 1) shown = over([...shown, opacity], background(at.parentElement));
  }
  return shown;
};
const contrast = (element, foreground) => {
  const backdrop = background(element);
  const shown = over(colour(foreground), backdrop);
  const [one, other] = [faded(element, shown), faded(element, backdrop)].map(luminance);
  return (Math.max(one, other) + 0.05) / (Math.min(one, other) + 0.05);
};
const isLarge = ({ fontSize, fontWeight }) => parseFloat(fontSize) >= (Number(fontWeight) >= 700 ? 18.66 : 24);
const checkContrast = (element, style, foreground) => {
  const ratio = contrast(element, foreground);
  // Skip transparent text: the highlighted copy underneath is the visible one.
  if (colour(foreground)[3] > 0 && ratio < (isLarge(style) ? 3 : 4.5)) report(`contrast ${ratio.toFixed(2)}`, element);
};

const texts = document.createTreeWalker(document.body, NodeFilter.SHOW_TEXT);
const seen = new Set();
while (texts.nextNode()) {
  const element = texts.currentNode.parentElement;
  if (!texts.currentNode.nodeValue.trim() || seen.has(element) || element.matches("option, script, noscript, title")) continue;
  seen.add(element);
  if (!isVisible(element) || element.closest(":disabled")) continue;
  const style = getComputedStyle(element);
  checkContrast(element, style, element.closest("svg") ? style.fill : style.color);
}
for (const field of all("input[placeholder]").filter(isVisible)) {
  checkContrast(field, getComputedStyle(field), getComputedStyle(field, "::placeholder").color);
}

// Focus.

const focusStyle = (element) => {
  const { outlineStyle, outlineWidth, outlineColor, boxShadow, borderColor, backgroundColor, stroke } = getComputedStyle(element);
  const outline = outlineStyle === "none" || outlineWidth === "0px" ? "none" : outlineColor;
  return [outline, boxShadow, borderColor, backgroundColor, stroke].join("; ");
};
// An editor may show the focus on its frame instead of its text area.
const focusStyles = (element) => [element, element.parentElement, element.parentElement?.parentElement].filter(Boolean).map(focusStyle).join(" | ");
for (const element of all("a[href], button, summary, input:not([type=hidden]), select, textarea, [tabindex='0']").filter(isVisible)) {
  if (element.disabled) continue;
  document.activeElement?.blur();
  const before = focusStyles(element);
  element.focus({ focusVisible: true, preventScroll: true });
  if (document.activeElement === element && focusStyles(element) === before) report("no visible focus indicator", element);
}
document.activeElement?.blur();

return [...problems];
