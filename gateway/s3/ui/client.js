// An S3 client with Signature Version 4, for the gateway that has served the page.
const ALGORITHM = 'AWS4-HMAC-SHA256', UNSIGNED = 'UNSIGNED-PAYLOAD';
const LINK_LIFETIME_S = 900;
const SILENCE_MS = 45000; // the gateway gives up after 30 s, and sends spaces during an operation that takes longer

// Texts for the errors whose own text does not tell this page's user what to do.
const ERROR_TEXTS = {
  AccessDenied: 'Your key does not have the right to do that.',
  InvalidAccessKeyId: 'No access key has this id.',
  SignatureDoesNotMatch: 'The secret is wrong, or a proxy has changed the host or path of the request.',
  BucketNotEmpty: 'It still has objects or old versions. Empty it first.',
};
// These messages of the gateway say more than the texts above.
const NAMES_A_CAUSE = /^The (requests for the trash|access key is disabled|access key has expired|parent of|version is protected)/;

// The status is 0 if there was no response.  The code is undefined if the response has no error document, as after HEAD.
class S3Error extends Error {
  constructor(status, xml) {
    const code = xml && textOf(xml, 'Code'), message = xml && textOf(xml, 'Message');
    const plain = {0: 'The gateway does not respond.', 403: ERROR_TEXTS.AccessDenied, 404: 'It does not exist.'};
    const better = NAMES_A_CAUSE.test(message) ? undefined : ERROR_TEXTS[code];
    super(better ?? message ?? plain[status] ?? `The response has the HTTP status ${status}.`);
    Object.assign(this, {status, code});
  }
}

const encode = text => encodeURIComponent(text).replace(/[!'()*]/g, x => '%' + hex(utf8(x)).toUpperCase());
const textOf = (node, name) => node.querySelector(name)?.textContent;

// A browser removes the segments "." and ".." from a path, even if their dots are escaped.  With its slashes escaped the path is a
// single segment, and the gateway decodes it to the same bucket and key.
function pathOf(bucket, key = '') {
  if (bucket === undefined)
    return '/';
  if (!/^[a-z0-9][a-z0-9.-]{2,62}$/.test(bucket)) // with a slash it would name an object
    throw new Error("A bucket's name has 3 to 63 lowercase letters, digits, dots and hyphens, and a letter or digit at each end.");
  const segments = key === '' ? [bucket] : [bucket, ...key.split('/')];
  return '/' + segments.map(encode).join(segments.some(x => x === '.' || x === '..') ? '%2F' : '/');
}

function queryOf(params) {
  const names = Object.keys(params).filter(name => params[name] !== undefined).sort();
  return names.map(name => `${name}=${encode(params[name])}`).join('&');
}

// A response may repeat a key with characters that XML forbids.  The page reads keys only from lists, where they are URL-encoded.
function parseXml(text) {
  return new DOMParser().parseFromString(text.replace(/&#x[01][0-9A-F];|[\ufffe\uffff]/g, ' '), 'application/xml').documentElement;
}

// Resolves when the exchange has ended in any way.  Unlike fetch(), XMLHttpRequest reports the progress of an upload.
// That may wait for a rate limit, and has a button that cancels it.  Any other request ends if the gateway stays silent.
function exchange(method, url, headers, {body, signal, onProgress}) {
  return new Promise(resolve => {
    const xhr = new XMLHttpRequest(), abort = () => xhr.abort();
    let timer;
    xhr.onloadstart = xhr.onprogress = () => {
      clearTimeout(timer);
      timer = body instanceof Blob ? undefined : setTimeout(abort, SILENCE_MS);
    };
    xhr.open(method, url);
    for (const [name, value] of Object.entries(headers))
      xhr.setRequestHeader(name, value);
    if (onProgress)
      xhr.upload.onprogress = event => onProgress(event.loaded);
    signal?.addEventListener('abort', abort);
    xhr.onloadend = () => {
      clearTimeout(timer);
      signal?.removeEventListener('abort', abort);
      resolve(xhr);
    };
    xhr.send(body);
  });
}

class Client {
  #id;
  #secret;
  #clockOffsetMs = 0; // the gateway's clock minus the browser's

  constructor(id, secret) {
    this.#id = id;
    this.#secret = secret;
  }

  // By the gateway's clock, and up to a second early.
  now() {
    return new Date(Date.now() + this.#clockOffsetMs);
  }

  // The gateway accepts any region.
  #stamp() {
    const date = this.now().toISOString().replace(/[-:]|\.\d+/g, '');
    return {date, scope: `${date.slice(0, 8)}/us-east-1/s3/aws4_request`};
  }

  // `headers` is sorted by name.
  #sign({date, scope}, method, path, query, headers, payload) {
    const lines = Object.entries(headers).map(([name, value]) => `${name}:${value}`);
    const canonical = [method, path, query, ...lines, '', Object.keys(headers).join(';'), payload].join('\n');
    const key = scope.split('/').reduce(hmac, utf8('AWS4' + this.#secret));
    return hex(hmac(key, [ALGORITHM, date, scope, hex(sha256(utf8(canonical)))].join('\n')));
  }

  async #send(method, path, query, options) {
    const stamp = this.#stamp(), payload = options.body instanceof Blob ? UNSIGNED : hex(sha256(utf8(options.body ?? '')));
    const own = {...options.headers, 'x-amz-content-sha256': payload, 'x-amz-date': stamp.date};
    const names = Object.keys(own).filter(name => name.startsWith('x-amz-')).sort();
    const signed = {host: location.host, ...Object.fromEntries(names.map(name => [name, own[name]]))};
    const authorization = `${ALGORITHM} Credential=${this.#id}/${stamp.scope}, SignedHeaders=${Object.keys(signed).join(';')}, ` +
                          `Signature=${this.#sign(stamp, method, path, query, signed, payload)}`;
    options.signal?.throwIfAborted();
    const headers = {...own, authorization, 'cache-control': 'no-cache'};
    const xhr = await exchange(method, location.origin + path + (query && '?' + query), headers, options);
    const header = name => xhr.getResponseHeader(name), gatewayMs = Date.parse(header('date'));
    if (gatewayMs)
      this.#clockOffsetMs = gatewayMs - Date.now();
    const xml = xhr.responseText.startsWith('<?xml') ? parseXml(xhr.responseText) : undefined;
    if (xhr.status < 200 || xhr.status > 299 || xml?.localName === 'Error') // a slow operation sends its error after status 200
      throw new S3Error(xhr.status, xml);
    return {xml, header};
  }

  // Resolves to {xml, header(name)}, or rejects with an S3Error.  The options are headers, body, signal and onProgress(bytes).
  async request(method, {bucket, key, query = {}, ...options}) {
    const send = () => this.#send(method, pathOf(bucket, key), queryOf(query), options);
    return send().catch(error => error.code === 'RequestTimeTooSkewed' ? send() : Promise.reject(error));
  }

  // A presigned URL that a browser saves and never displays.
  downloadLink(bucket, key, {versionId, lifetimeS = LINK_LIFETIME_S} = {}) {
    const stamp = this.#stamp(), path = pathOf(bucket, key), filename = key.split('/').pop() || 'download';
    const query = queryOf({
      'X-Amz-Algorithm': ALGORITHM, 'X-Amz-Credential': `${this.#id}/${stamp.scope}`, 'X-Amz-Date': stamp.date,
      'X-Amz-Expires': lifetimeS, 'X-Amz-SignedHeaders': 'host', 'response-content-type': 'application/octet-stream',
      'response-content-disposition': `attachment; filename*=UTF-8''${encode(filename)}`, versionId,
    });
    const signature = this.#sign(stamp, 'GET', path, query, {host: location.host}, UNSIGNED);
    return `${location.origin}${path}?${query}&X-Amz-Signature=${signature}`;
  }
}

