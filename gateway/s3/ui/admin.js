// What only an admin can do: the list of keys, their rights, and the settings of a bucket.  DESIGN.md lists the requests.
const manage = (method, what, {bucket, name, value, signal} = {}) =>
    client.request(method, {bucket, signal, query : {['dfs-' + what] : '', 'x-amz-dfs-key' : name, 'x-amz-dfs-value' : value}});

// Shows the dialog with one of its forms.  It stays open if `save` fails.  That resolves to a message, or to a
// function that goes on after the dialog.
function edit(selector, title, save)
{
    const form = $(selector), fault = $('#fault');
    clearMessages();
    fault.textContent = '';
    for (const other of document.querySelectorAll('#editor form'))
        other.hidden = other !== form;
    $('#subject').replaceChildren(...title);
    form.querySelector('[type=button]').onclick = () => $('#editor').close();
    form.onsubmit = async event => {
        event.preventDefault();
        try {
            const message = await save(form.elements);
            $('#editor').close();
            if (typeof message === 'function') {
                message();
                return;
            }
            await showList();
            $('#done').replaceChildren(...message);
            $('#done').scrollIntoView({block : 'nearest'});
        } catch (error) {
            fault.textContent = error.message;
        }
    };
    $('#editor').showModal();
}

// ---- keys ----

// An empty name, or one with other characters, could not be sent as a header.
function checkKeyName(name)
{
    if (!/^[A-Za-z0-9][\w.@+-]{0,63}$/.test(name))
        throw new Error(
            "A key's name has 1 to 64 letters, digits and characters of . _ - @ +, and begins with a letter or digit.");
}

function createKey(field)
{
    const name = field.value.trim();
    clearMessages();
    return attempt([ 'Cannot create the key ', nameElement(name) ], async () => {
        checkKeyName(name);
        const {xml} = await manage('PUT', 'keys', {name, value : $('#new-key select').value});
        const lines = `export AWS_ACCESS_KEY_ID=${textOf(xml, 'Id')}\nexport AWS_SECRET_ACCESS_KEY=${textOf(xml, 'Secret')}`;
        $('#new-key').reset();
        $('#done').replaceChildren('Created the key ', nameElement(name),
                                   '. Its secret is shown only once:', element('code', {className : 'name lines'}, lines));
        await showList();
    });
}

function removeKey(name)
{
    ask([ 'Remove the key ', nameElement(name), '?' ], [ 'Its rights are removed, and its sessions end. This cannot be undone.' ],
        'Remove', () => attempt([ 'Cannot remove ', nameElement(name) ], async () => {
                      await manage('DELETE', 'keys', {name});
                      await showList();
                      $('#done').replaceChildren('Removed the key ', nameElement(name), '.');
                      $('#path').focus();
                  }));
}

// `rights` is a Map by the names of buckets.
function editRights(name, rights, buckets)
{
    const {bucket, right} = $('#rights').elements;
    bucket.replaceChildren(...buckets.map(x => element('option', {}, x)));
    bucket.onchange = () => right.value = rights.get(bucket.value) ?? 'none';
    bucket.onchange();
    edit('#rights', [ 'Rights of ', nameElement(name) ], async () => {
        await manage('PUT', 'right', {bucket : bucket.value, name, value : right.value});
        return [ 'The right of ', nameElement(name), ' to ', nameElement(bucket.value), ` is now ${right.value}.` ];
    });
}

function keyRow(node, buckets)
{
    const name = textOf(node, 'Name'), has = flag => textOf(node, flag) === 'true', line = (...x) => element('div', {}, ...x);
    const permits = Array.from(node.querySelectorAll('Permit'), x => [buckets.get(textOf(x, 'BucketId')), textOf(x, 'Right')]);
    const rights = new Map(permits.filter(([ bucket ]) => bucket));
    const trust = textOf(node, 'Trust'), issuer = textOf(node, 'Issuer'), parent = textOf(node, 'Parent');
    const identity = trust    ? [ 'Role for the key ', nameElement(trust) ]
                     : issuer ? [ 'Role for ', nameElement(textOf(node, 'Subject')), ' of ', nameElement(issuer) ]
                              : [ nameElement(textOf(node, 'Id')) ];
    const lines = has('Admin') ? [ line('admin') ] : [
        ...has('MayCreate') ? [ line('may create buckets') ] : [],
        ...Array.from(rights, ([ bucket, right ]) => line(nameElement(bucket), `: ${right}`)),
    ];
    if (has('HasPolicy'))
        lines.push(line('has a policy'));
    if (parent)
        lines.push(line('service account of ', nameElement(parent)));
    if (has('IsDisabled'))
        lines.push(line('disabled'));
    if (textOf(node, 'Expires'))
        lines.push(line(`valid until ${new Date(textOf(node, 'Expires')).toLocaleString()}`));
    const actions = [
        ...has('Admin') || parent || buckets.size === 0 ? [] : [ button('Rights', `of ${name}`,
                                                                        () => editRights(name, rights, [...buckets.values() ])) ],
        ...name === signer ? [] : [ button('Remove', name, () => removeKey(name)) ],
    ];
    return [ [ nameElement(name) ], identity, lines.length > 0 ? lines : [ 'none' ], actions ];
}

// A page begins with the key that it names.
async function listKeys({page = ''}, signal)
{
    const {xml} = await manage('GET', 'keys', {signal});
    const buckets = new Map(Array.from(xml.querySelectorAll('Bucket'), x => [textOf(x, 'Id'), textOf(x, 'Name')]));
    const keys = Array.from(xml.querySelectorAll('Key')).filter(x => textOf(x, 'Name') >= page);
    return {
        columns : [ 'Name', 'Id', 'Rights', '' ],
        rows : keys.slice(0, PAGE_ROWS).map(x => keyRow(x, buckets)),
        next : keys[PAGE_ROWS] && textOf(keys[PAGE_ROWS], 'Name'),
        empty : 'There are no keys.',
        hint : textOf(xml, 'IsTruncated') === 'true' ? 'There are too many rights to show them all.'
                                                     : 'Policies and roles are set with dfs s3 policy and dfs s3 role.',
    };
}

// ---- buckets ----

// Takes sizes as `dfs s3 bucket -quota` does, and as the page shows them.
function parseSize(text)
{
    const [, number, unit] = text.trim().toLowerCase().match(/^(\d+(?:\.\d+)?) ?(?:([kmgtp])(?:i?b)?|b)?$/) ?? [];
    const bytes = Math.ceil(number * 1024 ** (unit ? 'kmgtp'.indexOf(unit) + 1 : 0));
    if (!Number.isSafeInteger(bytes))
        throw new Error('The quota is a size such as 500m or 2t. Leave it empty for none.');
    return bytes;
}

// Only what the user has changed is sent.
function editBucket(bucket)
{
    clearMessages();
    return attempt([ 'Cannot read the settings of ', nameElement(bucket) ], async () => {
        const {header} = await client.request('HEAD', {bucket, headers : {'x-dfs-usage' : 'true'}});
        const {quota, open, versioning} = $('#settings').elements, bytes = Number(header('x-dfs-quota-bytes'));
        const unit = [ 5, 4, 3, 2, 1, 0 ].find(x => bytes % 1024 ** x === 0);
        const shown = quota.value = bytes === 0 ? '' : bytes / 1024 ** unit + ' kmgtp'[unit].trim();
        const wasOpen = open.checked = header('x-dfs-public') === '1';
        const oldVersioning = versioning.value = header('x-dfs-versioning') ?? 'Off';
        versioning.options[0].disabled = oldVersioning !== 'Off'; // S3 can only suspend it
        versioning.disabled = Boolean(header('x-dfs-files'));
        edit('#settings', [ 'Settings of ', nameElement(bucket) ], async () => {
            if (quota.value !== shown)
                await manage('PUT', 'quota', {bucket, value : parseSize(quota.value.trim() || '0')});
            if (open.checked !== wasOpen)
                await manage('PUT', 'public', {bucket, value : open.checked});
            if (versioning.value !== oldVersioning)
                await sendDocument('PUT', bucket, 'versioning',
                                   `<VersioningConfiguration><Status>${versioning.value}</Status></VersioningConfiguration>`);
            return [ 'Saved the settings of ', nameElement(bucket), '.' ];
        });
    });
}
