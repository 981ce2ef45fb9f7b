// The lists of a bucket's versions and of its trash, and restoring from them.  DESIGN.md describes the requests for the trash.

// Asks first.  `request` restores the key as it was at some time.
function restore(key, when, consequence, request) {
  ask(['Restore ', nameElement(key), '?'], [`This is the version that was ${when}. ${consequence}`], 'Restore',
      () => attempt(['Cannot restore ', nameElement(key)], async () => {
        await request();
        await showList();
        $('#done').replaceChildren('Restored ', nameElement(key), '.');
        $('#path').focus();
      }), false);
}

// ---- versions ----

// A copy is not encrypted just because its source is, so it has to ask for that.
async function copyVersion(bucket, key, versionId) {
  const {header} = await client.request('HEAD', {bucket, key, query: {versionId}});
  const headers = {'x-amz-copy-source': `/${bucket}/${encode(key)}?versionId=${versionId}`};
  const encryption = 'x-amz-server-side-encryption';
  if (header(encryption))
    headers[encryption] = header(encryption);
  await client.request('PUT', {bucket, key, headers});
}

function versionRow(node, {bucket, directory}) {
  const key = decodeURIComponent(textOf(node, 'Key')), versionId = textOf(node, 'VersionId');
  const time = timeText(textOf(node, 'LastModified')), isLatest = textOf(node, 'IsLatest') === 'true';
  const name = [keyElement(key, directory), element('small', {}, isLatest ? 'current' : 'old version')];
  if (node.localName === 'DeleteMarker')
    return [name, ['deleted'], [time], []];
  const copy = () => copyVersion(bucket, key, versionId);
  const consequence = 'A copy of it becomes the current version.';
  const actions = [button('Download', `${key}, version ${versionId}`, () => download(bucket, key, versionId))];
  if (!isLatest)
    actions.push(button('Restore', `${key}, version ${versionId}`, () => restore(key, `written at ${time}`, consequence, copy)));
  return [name, [sizeText(Number(textOf(node, 'Size')))], [time], actions];
}

// A page is named by the version and the key after which it begins, with a space between them.
async function listVersions(place, signal) {
  const {bucket, prefix, page} = place, [, versionMarker, keyMarker] = page?.match(/^(\w*) (.*)$/s) ?? [];
  const markers = {'key-marker': keyMarker, 'version-id-marker': versionMarker || undefined};
  const query = {versions: '', 'encoding-type': 'url', 'max-keys': PAGE_ROWS, delimiter: '/', prefix, ...markers};
  const {xml} = await client.request('GET', {bucket, query, signal});
  const versions = Array.from(xml.querySelectorAll('Version, DeleteMarker'), node => versionRow(node, place));
  const nextKey = textOf(xml, 'NextKeyMarker');
  return {
    columns: ['Name', 'Size', 'Written', ''], rows: [...directoryRows(xml, place), ...versions],
    next: nextKey && `${textOf(xml, 'NextVersionIdMarker') ?? ''} ${decodeURIComponent(nextKey)}`,
    empty: emptyText(place, 'There are no versions here.'),
    hint: 'Only a bucket with versioning keeps old versions. In others, what was overwritten is in the trash.',
  };
}

// ---- the trash ----

function trashRow(node, {bucket, directory}) {
  const key = decodeURIComponent(textOf(node, 'Key')), time = timeText(textOf(node, 'Time'));
  const event = textOf(node, 'WasReplaced') === 'true' ? 'overwritten' : 'deleted';
  const request = () => client.request('POST', {bucket, key, query: {'dfs-trash': '', 'x-amz-dfs-value': textOf(node, 'Id')}});
  const consequence = 'An object that it replaces goes to the trash. With versioning, it returns to its place among the versions.';
  return [
    [keyElement(key, directory), element('small', {}, event)], [sizeText(Number(textOf(node, 'Size')))], [time],
    [button('Restore', `${key}, ${event} at ${time}`, () => restore(key, `${event} at ${time}`, consequence, request))],
  ];
}

// The gateway skips what cannot be restored, so it may return pages that are empty.
async function listTrash(place, signal) {
  const {bucket, prefix} = place;
  let rows = [], next = place.page;
  do {
    const query = {'dfs-trash': '', 'max-keys': PAGE_ROWS, 'continuation-token': next, delimiter: '/', prefix};
    const {xml} = await client.request('GET', {bucket, query, signal});
    rows = [...directoryRows(xml, place), ...Array.from(xml.querySelectorAll('Deleted'), node => trashRow(node, place))];
    next = textOf(xml, 'NextContinuationToken');
  } while (rows.length === 0 && next);
  return {
    columns: ['Name', 'Size', 'In the trash since', ''], rows, next, empty: emptyText(place, 'The trash has nothing here.'),
    hint: 'The trash keeps objects for a limited time, and for less when space is short. ' +
        'Unless your key is an admin key, you see only what was deleted after it got its present right.',
  };
}
