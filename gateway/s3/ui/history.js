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

function removeVersion(bucket, key, versionId, time) {
  ask(['Delete an old version of ', nameElement(key), '?'], [`It was written at ${time}, and goes to the trash.`], 'Delete',
      () => attempt(['Cannot delete the version of ', nameElement(key)], async () => {
        await client.request('DELETE', {bucket, key, query: {versionId}});
        await showList();
        $('#done').replaceChildren('Deleted the version of ', nameElement(key), '.');
        $('#path').focus();
      }));
}

function versionRow(node, {bucket, directory}) {
  const key = keyOf(node), versionId = textOf(node, 'VersionId');
  const time = timeText(textOf(node, 'LastModified')), isLatest = textOf(node, 'IsLatest') === 'true';
  const isMarker = node.localName === 'DeleteMarker', label = `${key}, version ${versionId}`;
  const state = isMarker ? isLatest ? 'deleted' : 'earlier deletion' : isLatest ? 'current' : 'old version';
  const name = [keyElement(key, directory), element('small', {}, state)];
  if (isMarker)
    return [name, [], [time], []];
  const copy = () => copyVersion(bucket, key, versionId);
  const consequence = 'A copy of it becomes the current version.';
  const actions = [button('Download', label, () => download(bucket, key, versionId))];
  if (!isLatest)
    actions.push(button('Restore', label, () => restore(key, `written at ${time}`, consequence, copy)),
                 button('Delete', label, () => removeVersion(bucket, key, versionId, time)));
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
    columns: ['Name', 'Size', 'Written', ''], rows: [...directoryRows(xml, place, restoreButtons(bucket)), ...versions],
    next: nextKey && `${textOf(xml, 'NextVersionIdMarker') ?? ''} ${decodeURIComponent(nextKey)}`,
    empty: emptyText(place, 'There are no versions here.'),
    hint: 'Only a bucket with versioning keeps old versions. In others, what was overwritten is in the trash.',
  };
}

// ---- the trash ----

const restoreOptions = (bucket, key, id) => ({bucket, key, query: {'dfs-trash': '', 'x-amz-dfs-value': id}});

function retentionText(seconds) {
  if (!seconds)
    return 'a limited time';
  return seconds >= 86400 ? amountText(Math.floor(seconds / 86400), 'day') : amountText(Math.ceil(seconds / 3600), 'hour');
}

function trashRow(node, {bucket, directory}) {
  const key = keyOf(node), time = timeText(textOf(node, 'Time'));
  const event = textOf(node, 'WasReplaced') === 'true' ? 'overwritten' : 'deleted';
  const request = () => client.request('POST', restoreOptions(bucket, key, textOf(node, 'Id')));
  const remover = textOf(node, 'RemovedBy');
  const by = textOf(node, 'WasExpired') ? [' by a lifecycle rule'] : remover === '-' ? [' by an anonymous client'] :
      remover ? [' by ', nameElement(remover)] : [];
  const consequence = 'An object that it replaces goes to the trash. With versioning, it returns to its place among the versions.';
  return [
    [keyElement(key, directory), element('small', {}, event, ...by)], [sizeText(Number(textOf(node, 'Size')))], [time],
    [button('Restore', `${key}, ${event} at ${time}`, () => restore(key, `${event} at ${time}`, consequence, request))],
  ];
}

// The gateway skips what cannot be restored, so it may return pages that are empty.
async function listTrash(place, signal) {
  const {bucket, prefix} = place;
  let rows = [], next = place.page, retentionS;
  do {
    const query = {'dfs-trash': '', 'max-keys': PAGE_ROWS, 'continuation-token': next, delimiter: '/', prefix};
    const {xml} = await client.request('GET', {bucket, query, signal});
    rows = [
      ...directoryRows(xml, place, restoreButtons(bucket)), ...Array.from(xml.querySelectorAll('Deleted'), node => trashRow(node, place)),
    ];
    retentionS = Number(textOf(xml, 'RetentionSeconds'));
    next = textOf(xml, 'NextContinuationToken');
  } while (rows.length === 0 && next);
  return {
    columns: ['Name', 'Size', 'In the trash since', ''], rows, next, empty: emptyText(place, 'The trash has nothing here.'),
    hint: `The trash keeps objects for ${retentionText(retentionS)}, and for less when space is short. ` +
        'Only an operator can empty it sooner. ' +
        'Unless your key is an admin key, you see only what was deleted after it got its present right.',
  };
}

// ---- restoring a directory ----

// The delete markers since that time which hide a key, with all other markers down to its newest version.
async function findMarkers(bucket, prefix, sinceMs, signal) {
  const found = [];
  let key, markers;
  for await (const items of pagesOfVersions(bucket, prefix, signal)) {
    for (const item of items) {
      if (item.key !== key)
        [key, markers] = [item.key, item.timeMs >= sinceMs ? [] : undefined];
      if (item.isMarker) {
        markers?.push(item);
        continue;
      }
      if (markers?.length > 0 && markers.every(x => x.versionId !== 'null')) // that one has sent the object to the trash
        found.push(markers);
      markers = undefined;
    }
  }
  return found;
}

// The entries of the trash since that time whose keys have no object: the newest of each key, or with versioning all.
async function findInTrash(bucket, prefix, sinceMs, hasVersions, signal) {
  const taken = new Set(), found = [];
  let next;
  for await (const items of pagesOfObjects(bucket, prefix, signal))
    items.forEach(({key}) => taken.add(key));
  do {
    const {xml} = await client.request('GET', {bucket, query: {'dfs-trash': '', 'continuation-token': next, prefix}, signal});
    for (const node of xml.querySelectorAll('Deleted')) {
      const key = keyOf(node), isNewest = found.at(-1)?.key !== key;
      const isWanted = isNewest || hasVersions && textOf(node, 'WasReplaced') !== 'true';
      if (isWanted && !taken.has(key) && Date.parse(textOf(node, 'Time')) >= sinceMs)
        found.push({key, id: textOf(node, 'Id'), isNewest});
    }
    next = textOf(xml, 'NextContinuationToken');
  } while (next);
  return found;
}

// A stop takes effect between two keys, so it leaves none half done.  Older versions are not counted.
async function restoreSteps(bucket, prefix, sinceMs, skippedKeys, tally, signal, report) {
  const {header} = await client.request('HEAD', {bucket, headers: {'x-dfs-usage': 'true'}, signal});
  const hasVersions = Boolean(header('x-dfs-versioning')), uncounted = {done: 0, kept: 0};
  const run = async (items, step) => {
    for (const [i, item] of items.entries()) {
      if (item.key === undefined || item.key !== items[i - 1]?.key)
        signal.throwIfAborted();
      report(`Restored ${amountText(tally.done, 'object')}`, i / items.length);
      await step(item);
    }
  };
  const found = hasVersions ? await findMarkers(bucket, prefix, sinceMs, signal) : [];
  await run(found.filter(([{key}]) => !skippedKeys.has(key)), async markers => {
    for (const {key, versionId} of markers.reverse())
      await tallyRequest(versionId === markers.at(-1).versionId ? tally : uncounted, 'DELETE', {bucket, key, query: {versionId}});
  });
  await run((await findInTrash(bucket, prefix, sinceMs, hasVersions, signal)).filter(({key}) => !skippedKeys.has(key)),
            ({key, id, isNewest}) => tallyRequest(isNewest ? tally : uncounted, 'POST', restoreOptions(bucket, key, id)));
  tally.kept += uncounted.kept;
  tally.reason ??= uncounted.reason;
}

async function restoreAll(bucket, prefix, sinceMs, skippedKeys = new Set()) {
  const tally = {done: 0, kept: 0}, name = () => nameElement(prefix || bucket);
  clearMessages();
  await attempt(['Cannot restore all of ', name()], async () => {
    await withProgress(['Restoring ', name()], tally,
                       (signal, report) => restoreSteps(bucket, prefix, sinceMs, skippedKeys, tally, signal, report));
    if (tally.kept > 0)
      throw new Error(`${amountText(tally.kept, 'version')} could not be restored. ${tally.reason}`);
  });
  await showList();
  if (tally.done > 0 || tally.wasStopped)
    $('#done').replaceChildren(`${tally.wasStopped ? 'Stopped after restoring' : 'Restored'} ${amountText(tally.done, 'object')} of `, name(), '.');
  else if (!$('#error').hasChildNodes())
    $('#done').replaceChildren('No object of ', name(), ' that was deleted in that time is left to restore. Try a longer time.');
  $('#path').focus();
}

function restoreDirectory(bucket, prefix) {
  edit('#restoring', ['Restore ', nameElement(prefix || bucket)],
       async ({age}) => () => restoreAll(bucket, prefix, client.now() - 1000 * Number(age.value)));
}

const restoreButtons = bucket => path => [button('Restore', `the directory ${path}`, () => restoreDirectory(bucket, path))];
