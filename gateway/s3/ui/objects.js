// The actions on objects that have a dialog of their own: sharing one, creating and deleting a directory, and emptying a bucket.

// ---- sharing ----

// HEAD shows whether the link would work.
function share(bucket, key) {
  edit('#share', ['Share ', nameElement(key)], async ({lifetime}) => {
    await client.request('HEAD', {bucket, key});
    const lifetimeS = Number(lifetime.value), end = new Date(client.now().getTime() + 1000 * lifetimeS);
    const link = element('code', {className: 'name lines'}, client.downloadLink(bucket, key, {lifetimeS}));
    return ['This link downloads ', nameElement(key), ` until ${timeText(end.toISOString())}:`, link, copyButton(link)];
  });
}

// The clipboard's API exists only over HTTPS and on loopback addresses.
function copyButton(code) {
  return element('button', {id: 'copy', onclick: ({target}) => {
    getSelection().selectAllChildren(code);
    target.textContent = document.execCommand('copy') ? 'Copied' : 'Press Ctrl+C to copy it';
  }}, 'Copy the link');
}

// ---- creating a directory ----

// As in other S3 clients, it is an empty object whose key ends with a slash.
function createDirectory() {
  const {bucket, directory} = currentPlace();
  $('#directory').elements.title.value = $('#find input').value;
  edit('#directory', ['New directory in ', nameElement(`${bucket}/${directory}`)], async ({title}) => {
    const names = title.value.trim().split('/').filter(Boolean), key = directory + names.join('/') + '/';
    if (names.length === 0 || names.some(x => x === '.' || x === '..'))
      throw new Error('A directory needs a name other than . and ..');
    await client.request('PUT', {bucket, key, headers: {'if-none-match': '*'}}).catch(error => {
      if (error.status !== 412) // it exists
        throw error;
    });
    return () => location.hash = linkTo({bucket, prefix: key});
  });
}

// ---- work on many objects; an item is {key}, or {key, versionId} ----

const BATCH_ITEMS = 1000;
const fitsInXml = ({key}) => !/[\0-\x1f\ufffe\uffff]/.test(key);
const xmlText = text => text.replace(/[&<>]/g, x => `&#${x.charCodeAt(0)};`);
const keyOf = node => decodeURIComponent(textOf(node, 'Key'));
const amountText = (count, noun) => `${countText(count)} ${noun}${count === 1 ? '' : 's'}`;

function sendDocument(method, bucket, subresource, body) {
  const headers = {'x-amz-checksum-sha256': btoa(String.fromCharCode(...sha256(utf8(body))))};
  return client.request(method, {bucket, query: {[subresource]: ''}, headers, body});
}

// Yields the items whose keys begin with the prefix, by pages.
async function* pagesOfObjects(bucket, prefix, signal) {
  let token;
  do {
    const query = {'list-type': 2, 'encoding-type': 'url', 'continuation-token': token, prefix};
    const {xml} = await client.request('GET', {bucket, query, signal});
    token = textOf(xml, 'NextContinuationToken');
    yield Array.from(xml.querySelectorAll('Contents'), node => ({key: keyOf(node), timeMs: Date.parse(textOf(node, 'LastModified'))}));
  } while (token);
}

// The same for all versions, the newest of each key first.  A page is yielded only after the next one is read, because the caller
// may delete the version at which that begins.
async function* pagesOfVersions(bucket, prefix, signal) {
  let markers = {}, previous = [];
  do {
    const {xml} = await client.request('GET', {bucket, query: {versions: '', 'encoding-type': 'url', prefix, ...markers}, signal});
    yield previous;
    previous = Array.from(xml.querySelectorAll('Version, DeleteMarker'), node => ({
      key: keyOf(node), versionId: textOf(node, 'VersionId'), isMarker: node.localName === 'DeleteMarker',
    }));
    const key = textOf(xml, 'NextKeyMarker');
    markers = key && {'key-marker': decodeURIComponent(key), 'version-id-marker': textOf(xml, 'NextVersionIdMarker') || undefined};
  } while (markers);
  yield previous;
}

// All versions, and then the delete markers of the keys that have none left.  So no stop and no lock uncovers a deleted object.
async function* pagesToEmpty(bucket, prefix, signal) {
  let key, markers = [];
  for await (const items of pagesOfVersions(bucket, prefix, signal))
    yield items.filter(item => !item.isMarker);
  for await (const items of pagesOfVersions(bucket, prefix, signal)) {
    const lone = [];
    for (const item of items) {
      if (item.key !== key) {
        lone.push(...markers ?? []);
        [key, markers] = [item.key, []];
      }
      if (item.isMarker)
        markers?.push(item);
      else
        markers = undefined;
    }
    yield lone;
  }
  yield markers ?? [];
}

const reasonText = (key, error) => `The first is "${key}": ${error.message}`;

// Adds the request to tally.done, or to tally.kept if the gateway rejects it for that one object.
async function tallyRequest(tally, method, options) {
  try {
    await client.request(method, options);
    tally.done++;
  } catch (error) {
    if (error.status < 400 || error.status > 499)
      throw error;
    tally.kept++;
    tally.reason ??= reasonText(options.key, error);
  }
}

// Adds to tally.done, and to tally.kept what a policy or a lock protects.  It takes no signal, so that the counts stay exact.
async function deleteItems(bucket, items, tally) {
  const pending = items.filter(fitsInXml);
  const xmlOf = ({key, versionId}) => `<Object><Key>${xmlText(key)}</Key>${versionId ? `<VersionId>${versionId}</VersionId>` : ''}</Object>`;
  while (pending.length > 0) {
    const batch = pending.splice(0, BATCH_ITEMS);
    const {xml} = await sendDocument('POST', bucket, 'delete', `<Delete><Quiet>true</Quiet>${batch.map(xmlOf).join('')}</Delete>`);
    const errors = xml.querySelectorAll('Error');
    tally.done += batch.length - errors.length;
    tally.kept += errors.length;
    tally.reason ??= errors[0] && reasonText(textOf(errors[0], 'Key'), new S3Error(403, errors[0]));
  }
  for (const {key, versionId} of items.filter(item => !fitsInXml(item)))
    await tallyRequest(tally, 'DELETE', {bucket, key, query: {versionId}});
}

// Runs work(signal, report(text, share)) behind the dialog with the bar.  Closing the dialog aborts the signal.
async function withProgress(title, tally, work) {
  const dialog = $('#removal'), bar = $('#removal progress'), stop = new AbortController();
  const report = (text, share) => {
    $('#removal p').textContent = text;
    if (share === undefined)
      bar.removeAttribute('value');
    else
      bar.value = Math.min(share, 1);
  };
  $('#removed-directory').replaceChildren(...title);
  report('Counting\u2026');
  dialog.onclose = () => dialog.open || stop.abort(); // the event of an earlier use may come late
  $('#removal button').onclick = () => dialog.close();
  dialog.showModal();
  try {
    await work(stop.signal, report);
  } catch (error) {
    if (!stop.signal.aborted)
      throw error;
    tally.wasStopped = true;
  } finally {
    dialog.close();
  }
}

// ---- deleting a directory, and emptying a bucket ----

// Counts the items first, so that the bar can show a share.  A stop takes effect after the page that is being deleted.
async function deleteAll({bucket, prefix, files}, pages, noun) {
  const tally = {done: 0, kept: 0}, name = () => nameElement(prefix || bucket);
  let sinceMs, command;
  await attempt(['Cannot delete all of ', name()], async () => {
    await withProgress(['Deleting ', name()], tally, async (signal, report) => {
      let total = 0;
      await new Promise(resolve => setTimeout(resolve, 1000)); // an undo since a whole second must leave what was deleted before
      for await (const items of pages(bucket, prefix, signal))
        report(`Counting the ${noun}s: ${countText(total += items.length)}`);
      [sinceMs, command] = [Math.floor(client.now() / 1000) * 1000, undoCommand({bucket, files}, prefix, true)];
      for await (const items of pages(bucket, prefix, signal)) {
        total = Math.max(total, tally.done + items.length); // the count has left out the markers that hide a version
        report(`Deleted ${countText(tally.done)} of ${amountText(total, noun)}`, (tally.done + tally.kept) / Math.max(total, 1));
        await deleteItems(bucket, items, tally);
      }
    });
    if (tally.kept > 0)
      throw new Error(`${amountText(tally.kept, noun)} could not be deleted. ${tally.reason}`);
  });
  await showList();
  const outcome = `${tally.wasStopped ? 'Stopped after deleting' : 'Deleted'} ${amountText(tally.done, noun)} of `;
  const undo = files ? [] : [' ', element('button', {id: 'undo', onclick: () => restoreAll(bucket, prefix, sinceMs)}, 'Restore them')];
  const remedy = [...undo, ' The command for an operator is ', element('code', {className: 'name'}, command)];
  if (tally.done > 0 || tally.wasStopped || tally.kept === 0 && !$('#error').hasChildNodes())
    $('#done').replaceChildren(outcome, name(), '.', ...tally.done > 0 ? remedy : []);
  $('#path').focus();
}

function removeDirectory(bucket, prefix, files) {
  const remedy = ['All objects below it are deleted. They can be restored from the trash, or with versioning from the versions.'];
  ask(['Delete the directory ', nameElement(prefix), '?'], remedy, 'Delete',
      () => deleteAll({bucket, prefix, files}, pagesOfObjects, 'object'));
}

function emptyBucket(bucket) {
  $('#emptying').reset();
  edit('#emptying', ['Empty the bucket ', nameElement(bucket), '?'], async ({title}) => {
    if (title.value.trim() !== bucket)
      throw new Error('That is not the name of this bucket.');
    const {header} = await client.request('HEAD', {bucket, headers: {'x-dfs-usage': 'true'}});
    const place = {bucket, prefix: '', files: header('x-dfs-files')};
    return () => header('x-dfs-versioning') ? deleteAll(place, pagesToEmpty, 'version') : deleteAll(place, pagesOfObjects, 'object');
  });
}
