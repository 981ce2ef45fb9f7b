// The queue of uploads, and its list on the page.
const PART_BYTES = 16 << 20, PARTS_MAX = 10000;
const UPLOADS_AT_ONCE = 3; // a browser opens six connections to a host, and browsing needs some of them
const RETRY_DELAYS_MS = [1000, 3000, 9000];

// Repeats a PUT that has failed for a reason that may pass.  A browser also reports a file that it cannot read as "no response".
async function putBlob(client, options) {
  for (let attempt = 0; ; attempt++) {
    try {
      return await client.request('PUT', options);
    } catch (error) {
      if (options.signal.aborted || ![0, 502, 503, 504].includes(error.status) || attempt === RETRY_DELAYS_MS.length)
        throw error;
    }
    await options.body.slice(0, 1).arrayBuffer().catch(() => Promise.reject(new Error('The file has changed or cannot be read.')));
    await new Promise(resolve => setTimeout(resolve, RETRY_DELAYS_MS[attempt]));
  }
}

// Creating and completing take no signal: the upload's id is needed to abort it, and a completion cannot be taken back.
async function putInParts(client, {bucket, key, body, headers, signal, onProgress}) {
  const partBytes = Math.max(PART_BYTES, Math.ceil(body.size / PARTS_MAX));
  const uploadId = textOf((await client.request('POST', {bucket, key, query: {uploads: ''}, headers})).xml, 'UploadId');
  let parts = '';
  try {
    for (let at = 0, partNumber = 1; at < body.size; at += partBytes, partNumber++) {
      const {header} = await putBlob(client, {
        bucket, key, query: {uploadId, partNumber}, body: body.slice(at, at + partBytes), signal,
        onProgress: bytes => onProgress(at + bytes),
      });
      parts += `<Part><PartNumber>${partNumber}</PartNumber><ETag>${header('etag')}</ETag></Part>`;
    }
    const completion = `<CompleteMultipartUpload>${parts}</CompleteMultipartUpload>`;
    await client.request('POST', {bucket, key, query: {uploadId}, body: completion});
  } catch (error) {
    await client.request('DELETE', {bucket, key, query: {uploadId}}).catch(() => {});
    throw error;
  }
}

class Uploads {
  #waiting = new Set();
  #running = 0;
  #stored = 0; // since the queue was last empty

  // onStored() is called when the queue has become empty, if it has stored anything.
  constructor(onStored) {
    this.onStored = onStored;
    $('#clear').onclick = () => {
      for (const row of document.querySelectorAll('#uploads li:not(.active)'))
        row.remove();
      this.#update();
      $('#path').focus();
    };
  }

  get remaining() {
    return this.#waiting.size + this.#running;
  }

  add(client, bucket, key, file) {
    const upload = {client, bucket, key, file, row: element('li', {}, nameElement(`${bucket}/${key}`))};
    $('#uploads ul').append(upload.row);
    this.#enqueue(upload);
  }

  #show({row}, className, ...children) {
    const hadFocus = row.contains(document.activeElement);
    row.className = className;
    row.replaceChildren(row.firstChild, ...children.map(x => typeof x === 'string' ? element('span', {className: 'note'}, x) : x));
    if (hadFocus)
      (row.querySelector('button') ?? $('#clear')).focus();
  }

  #enqueue(upload) {
    const controller = new AbortController(), progress = element('progress', {max: upload.file.size || 1, value: 0});
    const state = element('span', {className: 'note'}, 'Waiting');
    const onProgress = bytes => {
      progress.value = bytes;
      state.textContent = `${sizeText(bytes)} of ${sizeText(upload.file.size)}`;
    };
    const run = () => this.#run(upload, controller.signal, onProgress);
    this.#show(upload, 'active', state, progress, button('Cancel', upload.key, () => {
      state.textContent = 'Cancelling';
      controller.abort();
      if (this.#waiting.delete(run))
        this.#start(run); // it ends at once
    }));
    this.#waiting.add(run);
    this.#update();
  }

  async #run(upload, signal, onProgress) {
    const {client, bucket, key, file} = upload, headers = {'content-type': file.type || 'application/octet-stream'};
    const again = (text, changes) => button(text, key, () => this.#enqueue({...upload, ...changes}));
    // A key that may write but not read gets 403, and any other cause of a rejection also rejects the upload.
    const exists = () => client.request('HEAD', {bucket, key, signal}).then(() => true, error => {
      if (error.status >= 400 && error.status < 500)
        return false;
      throw error;
    });
    try {
      signal.throwIfAborted();
      if (!upload.replaces && await exists()) {
        this.#show(upload, 'risk', 'Not uploaded: an object has this name.', again('Replace', {replaces: true}));
        return;
      }
      onProgress(0);
      await (file.size > PART_BYTES ? putInParts : putBlob)(client, {bucket, key, body: file, headers, signal, onProgress});
      this.#stored++;
      this.#show(upload, 'fine', `Uploaded ${sizeText(file.size)}`);
    } catch (error) {
      this.#show(upload, signal.aborted ? 'fine' : 'grave', signal.aborted ? 'Cancelled' : error.message, again('Retry'));
    }
  }

  async #start(run) {
    this.#running++;
    await run();
    this.#running--;
    this.#update();
  }

  #update() {
    for (const run of this.#waiting) {
      if (this.#running >= UPLOADS_AT_ONCE)
        break;
      this.#waiting.delete(run);
      this.#start(run);
    }
    $('#uploads').hidden = !$('#uploads li');
    if (this.remaining > 0) {
      $('#upload-count').textContent = `${countText(this.remaining)} remaining`;
      return;
    }
    const failed = document.querySelectorAll('#uploads li:not(.fine)').length;
    $('#upload-count').textContent = failed > 0 ? `Finished, but ${countText(failed)} not uploaded` : 'Finished';
    if (this.#stored > 0)
      this.onStored();
    this.#stored = 0;
  }
}

// Yields [path, file] for a dropped file, or for each file below a dropped directory.
async function* filesOf(entry) {
  if (entry.isFile) {
    yield [entry.fullPath.slice(1), await new Promise((resolve, reject) => entry.file(resolve, reject))];
    return;
  }
  const reader = entry.createReader();
  for (let batch; (batch = await new Promise((resolve, reject) => reader.readEntries(resolve, reject))).length > 0;)
    for (const child of batch)
      yield* filesOf(child);
}

