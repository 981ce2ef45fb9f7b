// Refreshes the page by fetching it again, and searches while the user types.  The server does everything else.
'use strict';
const EVERY_MS = 3000, PATIENCE_MS = 6000, TYPING_MS = 250;
const REST = 10; // times as long as a response took: an open page must not keep the master of a large cluster busy
const live = document.getElementById('live'), lost = document.getElementById('lost');
let timer, turn = 0, tookMs = performance.now();

// Text that is being copied stays, unless the verdict changes; the focus stays on its link, and what was unfolded stays so.
function renew(part, fresh) {
  const folds = part.querySelectorAll('details');
  fresh?.querySelectorAll('details').forEach((fold, i) => fold.open = folds[i]?.open ?? false);
  const copying = !getSelection().isCollapsed && part.contains(getSelection().anchorNode);
  if (!fresh || part.isEqualNode(fresh) || (copying && part.className === fresh.className))
    return;
  const focused = part.contains(document.activeElement) && document.activeElement.textContent;
  part.replaceWith(fresh);
  [...fresh.querySelectorAll('a, summary')].find(link => link.textContent === focused)?.focus({preventScroll: true});
}

// The table of disks, for example, appears with the first disk and disappears with the last.
function matchSections(page) {
  for (const section of document.querySelectorAll('main > section'))
    if (!page.getElementById(section.id))
      section.remove();
  for (const section of page.querySelectorAll('main > section'))
    if (!document.getElementById(section.id))
      document.getElementById('capacity').before(section);
}

async function fetchPage() {
  const began = performance.now(), signal = AbortSignal.timeout(PATIENCE_MS + Math.round(4 * tookMs));
  const response = await fetch(location.origin + location.pathname + location.search, {cache: 'no-store', signal});
  const page = new DOMParser().parseFromString(await response.text(), 'text/html');
  tookMs = performance.now() - began;
  return response.ok && page.getElementById('health') ? page : null;
}

async function refresh() {
  const mine = turn, page = await fetchPage().catch(() => null);
  if (mine !== turn)
    return;
  const warning = page ? '' : `This server does not respond. The data shown is from ${document.querySelector('time').textContent}.`;
  if (lost.textContent !== warning)
    lost.textContent = warning;
  document.title = page ? page.title : `No response \u00b7 ${document.querySelector('h1').textContent}`;
  if (page)
    matchSections(page);
  for (const part of document.querySelectorAll('[data-live]'))
    renew(part, page?.getElementById(part.id));
  rest();
}

// A response that is still in transit is dropped.
function plan(action, ms) {
  turn++;
  clearTimeout(timer);
  timer = setTimeout(action, ms);
}

function tick() {
  if (live.checked)
    refresh();
}

function rest() {
  plan(tick, Math.min(Math.max(EVERY_MS, REST * tookMs), 10 * EVERY_MS));
}

function search(event) {
  const field = event.target.closest('form').elements[0], url = new URL(location);
  event.preventDefault();
  url.searchParams.set(field.name, field.value);
  history.replaceState(null, '', url);
  plan(refresh, TYPING_MS);
}

for (const type of ['input', 'submit'])
  document.querySelector('main').addEventListener(type, search);
live.parentElement.hidden = false;
live.onchange = () => plan(tick, 0);
plan(tick, EVERY_MS);
