// The lists of a bucket's versions and of its trash, and restoring from them.  DESIGN.md describes the requests for the trash.

// Asks first.  `request` restores the key as it was at some time, and may resolve to the words that say what it has done.
function restore(key, when, consequence, request) {
  ask(['Restore ', nameElement(key), '?'], [`This is the version that was ${when}. ${consequence}`], 'Restore',
      () => attempt(['Cannot restore ', nameElement(key)], async () => {
        const words = await request();
        await showList();
        $('#done').replaceChildren(...words ?? ['Restored ', nameElement(key), '.']);
        $('#path').focus();
      }), false);
}

// The words that follow "deleted", for an entry of the trash or a delete marker.
function removerWords(node) {
  const remover = textOf(node, 'RemovedBy');
  if (textOf(node, 'WasExpired'))
    return [' by a lifecycle rule'];
  return remover === '-' ? [' by an anonymous client'] : remover ? [' by ', nameElement(remover)] : [];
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
  const name = [keyElement(key, directory), element('small', {}, state, ...removerWords(node))];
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
  const {xml} = await client.request('GET', {bucket, query, headers: {'x-dfs-removers': 'true'}, signal});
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

const restoreOptions = (bucket, key, id, sinceS) =>
    ({bucket, key, query: {'dfs-trash': '', 'x-amz-dfs-value': id, 'removals-since': sinceS}});

function retentionText(seconds) {
  if (!seconds)
    return 'a limited time';
  return seconds >= 86400 ? amountText(Math.floor(seconds / 86400), 'day') : amountText(Math.ceil(seconds / 3600), 'hour');
}

// What tells the key's current version from others.  It is null if the key has no object, and undefined if the bucket has no
// versions or the request fails.
const currentVersion = (bucket, key) => client.request('HEAD', {bucket, key}).then(
    ({header}) => header('x-amz-version-id') ? ['x-amz-version-id', 'etag', 'last-modified'].map(header).join() : undefined,
    error => error.status === 404 ? null : undefined);

// With versioning, the entry may return below a newer version or a delete marker.
async function restoreEntry(bucket, key, id) {
  const before = await currentVersion(bucket, key);
  await client.request('POST', restoreOptions(bucket, key, id));
  const after = await currentVersion(bucket, key);
  if (after === undefined || after !== null && after !== before)
    return undefined;
  return [
    'Only an old version of ', nameElement(key), ` is back: ${after ? 'a newer one is still current' : 'the object is still deleted'}. `,
    'To make it current, restore it under Versions.',
  ];
}

function trashRow(node, {bucket, directory}) {
  const key = keyOf(node), time = timeText(textOf(node, 'Time'));
  const event = textOf(node, 'WasReplaced') === 'true' ? 'overwritten' : 'deleted';
  const request = () => restoreEntry(bucket, key, textOf(node, 'Id'));
  const consequence = 'An object that it replaces goes to the trash. With versioning, it returns to its place among the versions.';
  return [
    [keyElement(key, directory), element('small', {}, event, ...removerWords(node))], [sizeText(Number(textOf(node, 'Size')))], [time],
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
  const {header} = await client.request('HEAD', {bucket, headers: {'x-dfs-usage': 'true'}, signal});
  const versions = header('x-dfs-versioning') ? 'This bucket has versions, so look for a deleted object under Versions too. ' : '';
  return {
    columns: ['Name', 'Size', 'In the trash since', ''], rows, next, empty: emptyText(place, 'The trash has nothing here.'),
    hint: `${versions}The trash keeps objects for ${retentionText(retentionS)}, and for less when space is short. ` +
        'Only an operator can empty it sooner. ' +
        'Unless your key is an admin key, you see only what was deleted after it got its present right.',
  };
}

// ---- restoring a directory ----

const REMOVAL_PAUSE_MS = 2000, REMOVAL_LONG_PAUSE_MS = 300000; // as in net/cluster/removal_run.h

// The entries of the trash and the delete markers since that time, in the order in which the gateway must judge them.
async function listRemovals(bucket, prefix, sinceS, signal) {
  const found = [];
  let next;
  do {
    const query = {'dfs-trash': '', 'continuation-token': next, prefix, 'removals-since': sinceS};
    const {xml} = await client.request('GET', {bucket, query, signal});
    if (!textOf(xml, 'RemovalsSince'))
      throw new Error('This needs all gateways to be upgraded.');
    for (const node of xml.querySelectorAll('Deleted')) {
      const numbers = (name, type = Number) => Array.from(node.querySelectorAll(name), x => type(x.textContent));
      const orders = numbers('RemovalOrder', BigInt), [written] = numbers('WrittenOrder', BigInt); // a Number would round them
      const [writtenS] = numbers('WrittenSeconds');
      found.push({key: keyOf(node), id: textOf(node, 'Id'), timesMs: numbers('RemovalMs'), orders, written, writtenS});
    }
    next = textOf(xml, 'NextContinuationToken');
  } while (next);
  return found;
}

const least = (a, b) => a < b ? a : b, greatest = (a, b) => a > b ? a : b; // Math rejects a BigInt

// The groups of removals without a pause, the oldest first.
function burstsOf(items) {
  const bursts = [], removals = items.flatMap(item => item.timesMs.map((ms, i) => ({...item, ms, order: item.orders[i] ?? 0})));
  for (const {ms, order, written, writtenS} of removals.sort((a, b) => a.ms - b.ms)) {
    if (!(ms - bursts.at(-1)?.lastMs < REMOVAL_PAUSE_MS))
      bursts.push({firstMs: ms, order, young: 0, old: 0, written: Infinity, lastWritten: 0});
    const burst = Object.assign(bursts.at(-1), {lastMs: ms, order: least(bursts.at(-1).order, order)});
    if (!written)
      continue;
    burst[ms < (writtenS + 1) * 1000 + REMOVAL_PAUSE_MS ? 'young' : 'old']++;
    Object.assign(burst, {written: least(burst.written, written), lastWritten: greatest(burst.lastWritten, written)});
  }
  return bursts;
}

// How many of the ascending numbers are less than the limit.
function countBelow(numbers, limit) {
  let low = 0, high = numbers.length;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (numbers[middle] < limit)
      low = middle + 1;
    else
      high = middle;
  }
  return low;
}

// The last run of removals as {sinceMs, untilMs}, or undefined, by the rules of cli/undo/removals.c.  Of the objects that exist,
// only the seconds of their writes are known here.
function chooseRun(items, objects) {
  const bursts = burstsOf(items), writes = [...new Set(items.map(item => item.written).filter(order => order > 1))];
  writes.sort((a, b) => Number(a - b));
  const before = order => countBelow(writes, order), isTemporary = b => b.young > 0 && b.old === 0;
  const isChurn = (i, b = bursts[i]) =>
      isTemporary(b) && (i === 0 || b.written > bursts[i - 1].order) && (b.young === 1 || b.lastWritten > b.order);
  const continues = (b, next) => b.order > 0 && next.firstMs < b.lastMs + REMOVAL_LONG_PAUSE_MS &&
      before(next.order) <= before(b.order) && !objects.some(({timeMs}) => timeMs > b.firstMs && timeMs + 1000 <= next.firstMs) &&
      !(isTemporary(b) && before(b.written) > 0 && before(b.order) <= before(b.written) + b.young);
  const startOf = last => bursts.findLastIndex((b, i) => i <= last && (i === 0 || !continues(bursts[i - 1], b)));
  if (bursts.length === 0)
    return undefined;
  let last = bursts.findLastIndex((_, i) => !isChurn(i));
  if (last < 0)
    last = bursts.length - 1;
  return {sinceMs: bursts[startOf(last)].firstMs, untilMs: bursts[last + 1]?.firstMs};
}

// How many of those keys have an object.
async function countObjects(bucket, prefix, keys, signal) {
  let count = 0;
  for await (const items of pagesOfObjects(bucket, prefix, signal))
    count += items.filter(({key}) => keys.has(key)).length;
  return count;
}

// The gateway decides about each item as it does for `dfs undo`.  A stop takes effect between two keys.  tally.done becomes the
// number of objects that have returned, so neither older versions nor delete markers count.
async function restoreSteps(bucket, prefix, {sinceMs, untilMs = Infinity}, tally, signal, report) {
  const sinceS = Math.max(Math.floor(sinceMs / 1000), 1);
  const items = (await listRemovals(bucket, prefix, sinceS, signal)).filter(({timesMs}) => timesMs.every(ms => ms < untilMs));
  const keys = new Set(items.map(({key}) => key)), before = await countObjects(bucket, prefix, keys, signal);
  try {
    for (const [i, {key, id}] of items.entries()) {
      if (key !== items[i - 1]?.key)
        signal.throwIfAborted();
      report(`Looked at ${countText(i)} of ${amountText(items.length, 'version')}`, i / items.length);
      await tallyRequest(tally, 'POST', restoreOptions(bucket, key, id, sinceS));
    }
  } finally {
    tally.done = 0; // in case the count fails
    tally.done = Math.max(await countObjects(bucket, prefix, keys) - before, 0);
  }
}

// Restores the last run of removals, and returns the sentences that say what that was and what is left.
async function restoreLastRun(bucket, prefix, tally, signal, report) {
  const items = await listRemovals(bucket, prefix, 1, signal);
  const run = chooseRun(items, (await pagesOfObjects(bucket, prefix, signal).next()).value);
  if (!run)
    return '';
  await restoreSteps(bucket, prefix, run, tally, signal, report);
  const isOutside = ({written, timesMs}) => written && timesMs.some(ms => ms < run.sinceMs || ms >= run.untilMs);
  const others = new Set(items.filter(isOutside).map(({key}) => key));
  const left = others.size - await countObjects(bucket, prefix, others, signal);
  return ` The last run of deletions began at ${timeText(new Date(run.sinceMs).toISOString())}.` +
      (left > 0 ? ` Other deletions have left ${amountText(left, 'object')} to restore; for those, choose a time.` : '');
}

// Without sinceMs it takes the last run of removals.
async function restoreAll(bucket, prefix, sinceMs) {
  const tally = {done: 0, kept: 0}, name = () => nameElement(prefix || bucket);
  let chosen = '';
  clearMessages();
  await attempt(['Cannot restore all of ', name()], async () => {
    await withProgress(['Restoring ', name()], tally, async (signal, report) => {
      if (sinceMs === undefined)
        chosen = await restoreLastRun(bucket, prefix, tally, signal, report);
      else
        await restoreSteps(bucket, prefix, {sinceMs}, tally, signal, report);
    });
    if (tally.kept > 0)
      throw new Error(`${amountText(tally.kept, 'version')} could not be restored. ${tally.reason}`);
  });
  await showList();
  if (tally.done > 0 || tally.wasStopped)
    $('#done').replaceChildren(`${tally.wasStopped ? 'Stopped after restoring' : 'Restored'} ${amountText(tally.done, 'object')} of `, name(), '.', chosen);
  else if (!$('#error').hasChildNodes())
    $('#done').replaceChildren('No object of ', name(), ' that was deleted in that time is left to restore. Try a longer time.', chosen);
  $('#path').focus();
}

function restoreDirectory(bucket, prefix) {
  $('#restoring').reset();
  edit('#restoring', ['Restore ', nameElement(prefix || bucket)],
       async ({age}) => () => restoreAll(bucket, prefix, age.value ? client.now() - 1000 * Number(age.value) : undefined));
}

const restoreButtons = bucket => path => [button('Restore', `the directory ${path}`, () => restoreDirectory(bucket, path))];
