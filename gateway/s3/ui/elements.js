// Builds elements and texts.  A string always becomes a text node: nothing on this page is parsed as HTML.
const $ = selector => document.querySelector(selector);

function element(tag, properties, ...children) {
  const node = Object.assign(document.createElement(tag), properties);
  node.append(...children);
  return node;
}

// Characters that are invisible, look like a space, or change the direction of the text; and spaces at either end.
const INVISIBLE = /((?! )[\p{Cc}\p{Cf}\p{Z}\ufffe\uffff]|^ | $)/u;

function nameElement(name) {
  const escape = x => element('span', {className: 'escape'}, 'U+' + x.codePointAt(0).toString(16).toUpperCase().padStart(4, '0'));
  return element('span', {className: 'name'}, ...name.split(INVISIBLE).map((piece, i) => i % 2 ? escape(piece) : piece));
}

// `subject` tells the users of screen readers which row the button belongs to.
const button = (text, subject, onclick) => element('button', {ariaLabel: `${text} ${subject}`, onclick}, text);

// One word for bash or zsh, in visible characters.
function shellWord(text) {
  if (/^[\w/:.+=@,-]+$/.test(text))
    return text;
  if (!INVISIBLE.test(text))
    return `'${text.replaceAll("'", "'\\''")}'`;
  return `$'${text.replace(/[^ -~]|['\\]/gu, x => hex(utf8(x)).replace(/../g, '\\x$&'))}'`;
}

function sizeText(bytes) {
  const units = ['B', 'KiB', 'MiB', 'GiB', 'TiB', 'PiB', 'EiB'];
  let unit = 0;
  for (; bytes >= 1024; unit++)
    bytes /= 1024;
  return `${bytes.toFixed(unit === 0 ? 0 : 1)} ${units[unit]}`;
}

const countText = count => count.toLocaleString('en');
const timeText = iso => `${iso.slice(0, 10)} ${iso.slice(11, 19)} UTC`;

