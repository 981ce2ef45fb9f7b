// Signing in, and the lists of buckets and objects.  The URL's fragment says which list is shown: #bucket=B&prefix=P&page=TOKEN,
// with view=versions or view=trash for the lists of history.js, or #keys= for the list of admin.js.
const PAGE_ROWS = 100;
const VIEWS = new Map([[undefined, listObjects], ['versions', listVersions], ['trash', listTrash]]); // of a bucket
const uploads = new Uploads(() => showList());
const previousPages = new Map(); // by the link of a page; S3 lists only forwards
let client; // undefined until the user has signed in
let signer, isAdmin;                 // the name of the user's key, and whether it may manage keys
let listing = new AbortController(); // of the requests for the list that is shown

// `directory` is the prefix up to its last slash.
function currentPlace() {
  const params = new URLSearchParams(location.hash.slice(1)), prefix = params.get('prefix') ?? '';
  const directory = prefix.slice(0, prefix.lastIndexOf('/') + 1);
  const keys = params.has('keys'), bucket = !keys && params.get('bucket') || undefined;
  const view = bucket && VIEWS.has(params.get('view')) ? params.get('view') : undefined;
  return {keys, bucket, prefix, directory, view, page : params.get('page') ?? undefined};
}

const linkTo = ({keys, bucket, prefix, view, page}) =>
    '#' + queryOf({keys : keys ? '' : undefined, bucket, prefix : prefix || undefined, view, page});
const placeElement = (name, place) => element('a', {href: linkTo(place)}, nameElement(name));

// ---- messages ----

function clearMessages() {
  $('#error').replaceChildren();
  $('#done').replaceChildren();
}

// Runs an action, and shows its error after the words of `failure`.
async function attempt(failure, action) {
  try {
    await action();
  } catch (error) {
    $('#error').replaceChildren(...failure, '. ', error.message);
  }
}

// ---- actions ----

// Runs `action` if the user confirms with the button `verb`.
function ask(question, remedy, verb, action, isGrave = true)
{
    clearMessages();
    $('#delete').classList.toggle('grave', isGrave);
    $('#question').replaceChildren(...question);
    $('#remedy').replaceChildren(...remedy);
    $('#delete').textContent = verb;
    $('#delete').onclick = () => {
        $('#confirmation').close();
        action();
    };
    $('#confirmation').showModal();
}

// The command that restores an object that is deleted now, or all below a directory.  `files` is what the bucket serves, if anything.
function undoCommand({bucket, files}, key, isDirectory) {
  const since = `-since ${client.now().toISOString().slice(0, 19)}Z `;
  if (files)
    return `dfs undo ${key.endsWith('/') ? since : ''}${shellWord(`fs://${files}/${key}`)}`;
  return `dfs undo ${isDirectory ? '-prefix ' + since : ''}${shellWord(`s3://${bucket}/${key}`)}`;
}

// Asks whether to delete an object, or without a key the bucket.
function remove(bucket, key, files) {
  const subject = () => key === undefined ? ['the bucket ', nameElement(bucket)] : [nameElement(key)];
  const command = key === undefined ? 'dfs undo ' + shellWord(`s3://${bucket}`) : undoCommand({bucket, files}, key, false);
  const way = key === undefined || files ?
      'It goes to the trash. While it is there, an operator can restore it: ' :
      'You can restore it under Versions if the bucket keeps versions, and otherwise under Trash while it is there. An operator can run: ';
  const remedy = [ way, element('code', {}, command) ];
  ask([ 'Delete ', ...subject(), '?' ], remedy, 'Delete',
      () => attempt([ 'Cannot delete ', ...subject() ], async () => {
          await client.request('DELETE', {bucket, key});
          await showList();
          $('#done').replaceChildren('Deleted ', ...subject(), '. To restore it: ', element('code', {className : 'name'}, command));
          $('#path').focus();
      }));
}

// It reads the first byte itself, because the page does not learn why a download has failed.
function download(bucket, key, versionId) {
  const waiting = element('span', {id: 'waiting'}, 'Waiting for ', nameElement(key), '\u2026');
  clearMessages();
  $('body').append(waiting);
  return attempt(['Cannot download ', nameElement(key)], async () => {
    await client.request('GET', {bucket, key, query: {versionId}, headers: {range: 'bytes=0-0'}}).catch(error => {
      if (error.status !== 416) // it is empty
        throw error;
    }).finally(() => waiting.remove());
    element('a', {href: client.downloadLink(bucket, key, {versionId}), download: ''}).click();
  });
}

function createBucket(field) {
  const name = field.value.trim();
  clearMessages();
  return attempt(['Cannot create the bucket ', nameElement(name)], async () => {
    await client.request('PUT', {bucket: name});
    field.value = '';
    location.hash = linkTo({bucket: name});
  });
}

// ---- lists: each resolves to {columns, rows, next, empty, hint}, where a row is the contents of its cells ----

async function fillUsage(bucket, [ objects, size, quota, trash ], badge, signal)
{
    try {
        const {header} = await client.request('HEAD', {bucket, headers : {'x-dfs-usage' : 'true'}, signal});
        const number = name => Number(header('x-dfs-' + name)), other = number('used-bytes') - number('bytes');
        if (number('public'))
            badge.append('public');
        if (header('x-dfs-files') && !header('x-dfs-objects')) {
            objects.append('its files are unavailable');
            return;
        }
        objects.append(countText(number('objects')));
        size.append(sizeText(number('bytes')));
        if (other > 0)
            size.append(element('small', {}, `+ ${sizeText(other)} in old versions and open uploads`));
        const deleted = number('trash-objects');
        if (header('x-dfs-files'))
            trash.append('in its file system');
        else
            trash.append(deleted > 0 ? `${countText(deleted)} (${sizeText(number('trash-bytes'))})` : 'empty');
        if (number('quota-bytes') === 0) {
            quota.append('none');
            return;
        }
        const percent = Math.floor(100 * number('used-bytes') / number('quota-bytes')), bar = element('span');
        bar.style.width = `${Math.min(percent, 100)}%`;
        quota.append(`${percent}% of ${sizeText(number('quota-bytes'))}`, element('span', {className : 'bar'}, bar));
        quota.parentElement?.classList.toggle('risk', percent >= 90);
    } catch (error) {
        objects.append(element('span', {title : error.message}, 'not known'));
    }
}

async function listBuckets({page}, signal) {
  const {xml} = await client.request('GET', {query: {'max-buckets': PAGE_ROWS, 'continuation-token': page}, signal});
  const rows = Array.from(xml.querySelectorAll('Bucket > Name'), ({textContent : bucket}) => {
      const usage = Array.from({length : 4}, () => element('span')), badge = element('span', {className : 'badge'});
      const settings = isAdmin ? [ button('Settings', `of ${bucket}`, () => editBucket(bucket)) ] : [];
      fillUsage(bucket, usage, badge, signal);
      return [
          [ placeElement(bucket, {bucket}) ], ...usage.map(x => [x]),
          [ badge, ...settings, button('Empty', bucket, () => emptyBucket(bucket)), button('Delete', bucket, () => remove(bucket)) ]
      ];
  });
  return {
    columns: ['Name', 'Objects', 'Size', 'Quota', 'Trash', ''], rows, next: textOf(xml, 'ContinuationToken'),
    empty: 'This key has no buckets. Create one, or ask an operator for the right to one.',
  };
}

// The rows of a list's common prefixes.  `actions` returns the buttons for a prefix.
function directoryRows(xml, {bucket, directory, view}, actions = () => []) {
  return Array.from(xml.querySelectorAll('CommonPrefixes > Prefix'), node => {
    const path = decodeURIComponent(node.textContent);
    return [[placeElement(path.slice(directory.length), {bucket, prefix: path, view})], [], [], actions(path)];
  });
}

function keyElement(key, directory) {
  const name = key.slice(directory.length);
  return name ? nameElement(name) : element('span', {className: 'note'}, "The object that has this directory's name");
}

const emptyText = ({prefix, directory}, text) => prefix !== directory ? 'No name begins with that.' : text;

// The name of the file system or subvolume that the bucket serves.  It has none after an error, which the list reports.
const filesOfBucket = (bucket, signal) =>
    client.request('HEAD', {bucket, headers: {'x-dfs-usage': 'true'}, signal}).then(({header}) => header('x-dfs-files'), () => undefined);

async function listObjects(place, signal) {
  const {bucket, prefix, directory, page} = place;
  const query = {'list-type': 2, 'encoding-type': 'url', 'max-keys': PAGE_ROWS, 'continuation-token': page, delimiter: '/', prefix};
  const [{xml}, files] = await Promise.all([client.request('GET', {bucket, query, signal}), filesOfBucket(bucket, signal)]);
  const directories =
      directoryRows(xml, place, path => [button('Delete', `the directory ${path}`, () => removeDirectory(bucket, path, files))]);
  const isDirectoryItself = node => keyOf(node) === directory && textOf(node, 'Size') === '0';
  const objects = Array.from(xml.querySelectorAll('Contents')).filter(node => !isDirectoryItself(node)).map(node => {
    const key = keyOf(node);
    return [
      [keyElement(key, directory)], [sizeText(Number(textOf(node, 'Size')))], [timeText(textOf(node, 'LastModified'))],
      [
        button('Download', key, () => download(bucket, key)), button('Share', key, () => share(bucket, key)),
        button('Delete', key, () => remove(bucket, key, files)),
      ],
    ];
  });
  return {
    columns: ['Name', 'Size', 'Modified', ''], rows: [...directories, ...objects], next: textOf(xml, 'NextContinuationToken'),
    empty: emptyText(place, `This ${directory ? 'directory' : 'bucket'} is empty.`),
    hint: prefix === directory ? 'Drop files or directories on this page to upload them here.' :
        `Uploads go to ${bucket}/${directory}, not to what you have typed. For that, choose New directory.`,
  };
}

function showViews({bucket, prefix, view}) {
  $('#views').hidden = !bucket;
  for (const link of $('#views').children) {
    link.href = linkTo({bucket, prefix, view: link.dataset.view});
    link.ariaCurrent = link.dataset.view === view ? 'page' : null;
  }
}

function showPath({keys, bucket, directory, view})
{
    const root = keys ? 'Keys' : 'Buckets', steps = [ placeElement(root, {}) ];
    let prefix = '';
    if (bucket)
        steps.push(placeElement(bucket, {bucket, view}));
    for (const name of directory.match(/[^/]*\//g) ?? [])
        steps.push(placeElement(name, {bucket, prefix : prefix += name, view}));
    steps.push(steps.pop().firstChild); // the last step is no link
    $('#path').replaceChildren(...steps);
    document.title = `${bucket ?? root} \u00b7 dfs S3 ${location.host}`;
}

function showTable(place, {columns = [], rows = [], next, empty = '', hint = ''}) {
  const cell = (tag, i, ...children) => {
    const node = element(tag, {className: i > 0 ? 'amount' : ''}, ...children);
    node.dataset.title = columns[i];
    return node;
  };
  $('thead').replaceChildren(element('tr', {}, ...columns.map((title, i) => cell('th', i, title))));
  $('tbody').replaceChildren(...rows.map(row => element('tr', {}, ...row.map((children, i) => cell('td', i, ...children)))));
  $('table').classList.toggle('keys', Boolean(place.keys));
  $('table').hidden = rows.length === 0;
  $('#empty').textContent = rows.length > 0 ? '' : place.page && empty ? 'There is nothing more.' : empty;
  $('#hint').textContent = hint;
  Object.assign($('#next'), {hidden: !next, href: linkTo({...place, page: next})});
  if (next)
    previousPages.set(linkTo({...place, page: next}), linkTo(place));
  const previous = previousPages.get(linkTo(place));
  Object.assign($('#previous'), {
    hidden: !place.page, href: previous ?? linkTo({...place, page: undefined}),
    textContent: previous ? 'Previous page' : 'First page',
  });
}

async function showList() {
  listing.abort();
  const place = currentPlace(), {signal} = listing = new AbortController();
  $('#browser').ariaBusy = true;
  const read = place.keys ? listKeys : place.bucket ? VIEWS.get(place.view) : listBuckets;
  const list = await read(place, signal).catch(error => ({error}));
  if (signal.aborted)
    return;
  showTable(place, list);
  if (list.error)
      $('#error').replaceChildren(`Cannot list the ${
          place.keys     ? 'keys'
          : place.bucket ? place.view ?? 'objects'
                         : 'buckets'}. ${list.error.message}`);
  $('#browser').ariaBusy = false;
}

function showPlace() {
  const place = currentPlace();
  clearMessages();
  $('#confirmation').close();
  $('#editor').close();
  $('#create').hidden = Boolean(place.bucket) || place.keys;
  $('#new-key').hidden = !place.keys || !isAdmin;
  $('#find').hidden = !place.bucket;
  $('#find input').value = place.prefix.slice(place.directory.length);
  $('#choose').hidden = $('#new-directory').hidden = Boolean(place.view);
  $('#restore-all').hidden = !place.view;
  showPath(place);
  showViews(place);
  showTable({}, {empty: 'Loading\u2026'});
  if (!$('#find').contains(document.activeElement))
    $('#path').focus();
  showList();
}

// ---- signing in ----

function signIn() {
  const id = $('#key-id').value.trim(), candidate = new Client(id, $('#secret').value.trim());
  clearMessages();
  return attempt(['Cannot sign in'], async () => {
    if (/[^!-~]/.test(id)) // it could not be sent in a header
      throw new Error(ERROR_TEXTS.InvalidAccessKeyId);
    const {xml, header} = await candidate.request('GET', {query : {'max-buckets' : 1}});
    client = candidate;
    $('#sign-in').remove();
    signer = textOf(xml, 'Owner > ID');
    isAdmin = header('x-dfs-admin') === '1';
    $('#signer').textContent = `Signed in as ${signer}`;
    $('#to-buckets').hidden = $('#to-keys').hidden = !isAdmin;
    $('#account').hidden = $('#browser').hidden = false;
    showPlace();
  });
}

// ---- events ----

function onSubmit(selector, action) {
  $(selector).onsubmit = event => {
    event.preventDefault();
    action($(selector + ' input'));
  };
}

const takesFiles = event => client && currentPlace().bucket && !currentPlace().view && event.dataTransfer.types.includes('Files');

// Without preventDefault() the browser would open a dropped file in place of this page.
function onDrag(event) {
  const isTarget = Boolean(takesFiles(event));
  if (!event.dataTransfer.types.includes('Files'))
    return;
  event.preventDefault();
  event.dataTransfer.dropEffect = isTarget ? 'copy' : 'none';
  $('#browser').classList.toggle('target', isTarget && event.type === 'dragover');
}

// The beginning of a name that was typed as a prefix would hide the new objects.
function upload(bucket, directory, files) {
  for (const [path, file] of files)
    uploads.add(client, bucket, directory + path, file);
  if (currentPlace().bucket === bucket && currentPlace().directory === directory && currentPlace().prefix !== directory)
    location.hash = linkTo({bucket, prefix: directory});
}

function onDrop(event) {
  onDrag(event);
  if (!takesFiles(event))
    return;
  const {bucket, directory} = currentPlace(), entries = Array.from(event.dataTransfer.items, item => item.webkitGetAsEntry());
  attempt(['Nothing was uploaded, because a dropped file cannot be read'], async () => {
    const files = [];
    for (const entry of entries.filter(Boolean))
      for await (const found of filesOf(entry))
        files.push(found);
    upload(bucket, directory, files);
  });
}

onSubmit('#sign-in form', signIn);
onSubmit('#create', createBucket);
onSubmit('#new-key', createKey);
onSubmit('#find', field => {
  const {bucket, directory, view} = currentPlace(), link = linkTo({bucket, prefix: directory + field.value, view});
  if (link === location.hash)
    showPlace();
  location.hash = link;
});
$('#files').onchange = ({target}) => {
  const {bucket, directory} = currentPlace();
  upload(bucket, directory, Array.from(target.files, file => [file.name, file]));
  target.value = '';
};
$('#refresh').onclick = () => {
  clearMessages();
  showList();
};
$('#choose').onclick = () => $('#files').click();
$('#new-directory').onclick = createDirectory;
$('#restore-all').onclick = () => restoreDirectory(currentPlace().bucket, currentPlace().prefix);
$('#keep').onclick = () => $('#confirmation').close();
$('#sign-out').onclick = () => location.replace(location.pathname);
addEventListener('dragover', onDrag);
addEventListener('dragleave', onDrag);
addEventListener('drop', onDrop);
addEventListener('hashchange', () => client && showPlace());
addEventListener('beforeunload', event => (uploads.remaining > 0 || $('#removal').open) && event.preventDefault());
addEventListener('pageshow', event => event.persisted && location.reload()); // the Back button must not restore a session
$('#host').textContent = location.host;
$('#sign-in').hidden = false;
$('#key-id').focus();
