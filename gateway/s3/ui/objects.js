// The actions on objects that have a dialog of their own: sharing one, and deleting a directory.

// ---- sharing ----

// HEAD shows whether the link would work.
function share(bucket, key) {
  edit('#share', ['Share ', nameElement(key)], async ({lifetime}) => {
    await client.request('HEAD', {bucket, key});
    const lifetimeS = Number(lifetime.value), end = new Date(client.now().getTime() + 1000 * lifetimeS);
    const link = element('code', {className: 'name lines'}, client.downloadLink(bucket, key, {lifetimeS}));
    return ['This link downloads ', nameElement(key), ` until ${timeText(end.toISOString())}:`, link];
  });
}

// ---- deleting a directory ----

const fitsInXml = key => !/[\0-\x1f\ufffe\uffff]/.test(key);
const xmlText = text => text.replace(/[&<>]/g, x => `&#${x.charCodeAt(0)};`);

// Yields the keys that begin with the prefix, by pages.
async function* pagesOfKeys(bucket, prefix, signal) {
  let token;
  do {
    const query = {'list-type': 2, 'encoding-type': 'url', 'continuation-token': token, prefix};
    const {xml} = await client.request('GET', {bucket, query, signal});
    token = textOf(xml, 'NextContinuationToken');
    yield Array.from(xml.querySelectorAll('Contents > Key'), node => decodeURIComponent(node.textContent));
  } while (token);
}

// Adds to tally.deleted, and to tally.kept what a policy or a lock protects.  It takes no signal, so that the counts stay exact.
async function deleteKeys(bucket, keys, tally) {
  const batch = keys.filter(fitsInXml);
  if (batch.length > 0) {
    const body = `<Delete><Quiet>true</Quiet>${batch.map(key => `<Object><Key>${xmlText(key)}</Key></Object>`).join('')}</Delete>`;
    const headers = {'x-amz-checksum-sha256': btoa(String.fromCharCode(...sha256(utf8(body))))};
    const {xml} = await client.request('POST', {bucket, query: {delete: ''}, headers, body});
    const errors = xml.querySelectorAll('Error');
    tally.deleted += batch.length - errors.length;
    tally.kept += errors.length;
    tally.reason ??= errors[0] && new S3Error(403, errors[0]).message;
  }
  for (const key of keys.filter(key => !fitsInXml(key))) {
    try {
      await client.request('DELETE', {bucket, key});
      tally.deleted++;
    } catch (error) {
      if (error.status !== 403)
        throw error;
      tally.kept++;
      tally.reason ??= error.message;
    }
  }
}

// Counts the objects first, so that the bar can show a share.  Closing the dialog stops it after the page that is being deleted.
async function deleteWithProgress(bucket, prefix, tally) {
  const dialog = $('#removal'), status = $('#removal p'), bar = $('#removal progress'), stop = new AbortController();
  let total = 0;
  $('#removed-directory').replaceChildren('Deleting ', nameElement(prefix));
  status.textContent = 'Counting the objects\u2026';
  bar.removeAttribute('value');
  dialog.onclose = () => stop.abort();
  $('#removal button').onclick = () => dialog.close();
  dialog.showModal();
  try {
    for await (const keys of pagesOfKeys(bucket, prefix, stop.signal))
      status.textContent = `Counting the objects: ${countText(total += keys.length)}`;
    for await (const keys of pagesOfKeys(bucket, prefix, stop.signal)) {
      status.textContent = `Deleted ${countText(tally.deleted)} of ${objectsText(total)}`;
      bar.value = Math.min((tally.deleted + tally.kept) / Math.max(total, 1), 1);
      await deleteKeys(bucket, keys, tally);
    }
  } catch (error) {
    if (!stop.signal.aborted)
      throw error;
    tally.wasStopped = true;
  } finally {
    dialog.close();
  }
}

const objectsText = count => `${countText(count)} ${count === 1 ? 'object' : 'objects'}`;

function removeDirectory(bucket, prefix, files) {
  const remedy = ['All objects below it are deleted. They can be restored from the trash, or with versioning from the versions.'];
  ask(['Delete the directory ', nameElement(prefix), '?'], remedy, 'Delete', async () => {
    const tally = {deleted: 0, kept: 0};
    const command = element('code', {className: 'name'}, undoCommand({bucket, files}, prefix, true));
    await attempt(['Cannot delete all of ', nameElement(prefix)], async () => {
      await deleteWithProgress(bucket, prefix, tally);
      if (tally.kept > 0)
        throw new Error(`${objectsText(tally.kept)} could not be deleted. ${tally.reason}`);
    });
    await showList();
    const outcome = `${tally.wasStopped ? 'Stopped after deleting' : 'Deleted'} ${objectsText(tally.deleted)} of `;
    if (tally.deleted > 0 || tally.wasStopped)
      $('#done').replaceChildren(outcome, nameElement(prefix), '.', ...tally.deleted > 0 ? [' To restore them: ', command] : []);
    $('#path').focus();
  });
}
