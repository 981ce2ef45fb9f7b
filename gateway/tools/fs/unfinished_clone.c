/* A clone's pin is named TARGET.ORIGIN, so a request for another source never resumes it.  The mark is an extended attribute. */
#include "gateway/tools/fs/unfinished_clone.h"

#include <inttypes.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "gateway/fs/store/rows.h"
#include "needle/check.h"
#include "needle/err.h"

#define HASH_DIGITS   32u
#define ORIGIN_DIGITS 16u

/* ---- the pin ---- */

void pin_derive_name(struct fs_pin *pin, const char *text, size_t room)
{
    unsigned char hash[crypto_hash_sha256_BYTES];

    CHECK(room >= HASH_DIGITS && room <= FS_PIN_NAME_MAX);
    snprintf(pin->name, sizeof pin->name, "%s", text);
    if (strlen(text) <= room && fs_pin_is_valid_name(text))
        return;
    pin->name[room - HASH_DIGITS] = '\0';
    size_t used = fs_pin_is_valid_name(pin->name) ? strlen(pin->name) : 0;

    crypto_hash_sha256(hash, (const unsigned char *)text, strlen(text));
    sodium_bin2hex(pin->name + used, HASH_DIGITS + 1, hash, HASH_DIGITS / 2);
}

uint64_t clone_origin(const char *source)
{
    unsigned char hash[crypto_hash_sha256_BYTES];

    crypto_hash_sha256(hash, (const unsigned char *)source, strlen(source));
    return max_u64(be64_get(hash), FS__ORIGIN__ORIGIN_EMPTY + 1);
}

struct fs_pin clone_pin_of(const char *target, uint64_t origin)
{
    struct fs_pin pin = {.kind = FS_PIN_CLONE};

    pin_derive_name(&pin, target, FS_PIN_NAME_MAX - ORIGIN_DIGITS - 1);
    size_t used = strlen(pin.name);

    snprintf(pin.name + used, sizeof pin.name - used, ".%016" PRIx64, origin);
    return pin;
}

static bool is_like(const struct fs_pin *pin, const struct fs_pin *wanted, bool compares_origin)
{
    size_t length = strlen(wanted->name);
    size_t compared = compares_origin ? length : length - ORIGIN_DIGITS;

    return pin->kind == FS_PIN_CLONE && strlen(pin->name) == length && memcmp(pin->name, wanted->name, compared) == 0;
}

static int await_pins(struct fs_admin *a, const Fs__Entry *entry, const char *target)
{
    struct fs_pin stem = clone_pin_of(target, 0);

    stem.name[strlen(stem.name) - ORIGIN_DIGITS] = '\0';
    return fs_pins_await(a, entry, &stem);
}

int clone_pin_find(struct fs_admin *a, const Fs__Entry *entry, const char *target, uint64_t origin, struct fs_pin *out)
{
    const struct fs_pin wanted = clone_pin_of(target, origin);
    struct fs_pin_list pins;
    bool is_found = false;
    int rc = fs_pins_list(a, entry, &pins);

    if (rc != 0)
        return rc;
    for (uint32_t i = 0; i < pins.count && !is_found; i++) {
        const struct fs_pin *pin = &pins.v[i];

        is_found = is_like(pin, &wanted, origin != 0);
        if (is_found)
            *out = *pin;
    }
    free(pins.v);
    return is_found ? 0 : fs_admin_fail(a, ENOENT, "there is no unfinished clone '%s/%s'", entry->name, target);
}

int clone_pin_find_settled(struct fs_admin *a, const Fs__Entry *entry, const char *target, struct fs_pin *out)
{
    int rc = clone_pin_find(a, entry, target, 0, out);

    if (rc != ENOENT)
        return rc;
    rc = await_pins(a, entry, target);
    if (rc != 0)
        return rc;
    return clone_pin_find(a, entry, target, 0, out);
}

/* The pins are dropped even if an earlier request is stuck, because it may need the room that they keep. */
int clone_pins_drop(struct fs_admin *a, const Fs__Entry *entry, const char *target)
{
    const struct fs_pin wanted = clone_pin_of(target, 0);
    struct fs_pin_list pins;
    int await_rc = await_pins(a, entry, target);

    if (await_rc != 0 && await_rc != DFS_ETIMEOUT)
        return await_rc;
    int rc = fs_pins_list(a, entry, &pins);

    for (uint32_t i = 0; i < pins.count && rc == 0; i++)
        if (is_like(&pins.v[i], &wanted, false))
            rc = fs_pin_drop(a, &pins.v[i]);
    free(pins.v);
    return rc != 0 ? rc : await_rc;
}

int clone_pins_abandon(struct fs_admin *a, const Fs__Entry *entry, const char *target)
{
    char why[JOURNAL_ADMIN_ERROR_MAX];
    Fs__Subvolume *unused;

    memcpy(why, a->client.admin.error, sizeof why);
    int rc = fs_admin_get_subvolume(a, entry, target, &unused);

    if (rc == 0)
        return fs_admin_fail(a, EBUSY, "%s", why);
    if (rc == ENOENT)
        rc = clone_pins_drop(a, entry, target);
    if (rc != 0)
        return rc;
    return fs_admin_fail(a, ENOSPC, "%s", why);
}

/* ---- the mark ---- */

int clone_mark_get(struct fs_admin *a, const Fs__Entry *entry, uint64_t root, uint64_t *writer)
{
    Fs__GetXattr *get = FS_MESSAGE(GetXattr, get_xattr, .inode = root, .name = fs_binary(BYTES_LIT(CLONE_MARK_XATTR)));
    Fs__Result *result;
    int rc = fs_admin_call(a, entry, FS_CALL(GET_XATTR, get_xattr, get), &result);

    if (rc == 0)
        *writer = result->value.len == sizeof *writer ? be64_get(result->value.data) : UINT64_MAX;
    return rc;
}

int clone_mark_set(struct fs_admin *a, const Fs__Entry *entry, uint64_t root, uint64_t writer)
{
    char value[sizeof writer];

    be64_put(value, writer);
    Fs__SetXattr *set =
        FS_MESSAGE(SetXattr, set_xattr, .inode = root, .name = fs_binary(BYTES_LIT(CLONE_MARK_XATTR)),
                   .value = fs_binary(bytes_of(value, sizeof value)), .must_be_new = writer == 0, .must_exist = writer != 0);

    return fs_admin_call(a, entry, FS_CALL(SET_XATTR, set_xattr, set), NULL);
}

static bool is_untouched(const Fs__Inode *root)
{
    return root->mode == S_IFDIR && root->xattrs == 0 && root->ctime_s == root->atime_s && root->ctime_ns == root->atime_ns;
}

int clone_mark_ensure(struct fs_admin *a, const Fs__Entry *entry, const Fs__Subvolume *s, bool has_pin, uint64_t *writer)
{
    bool is_clone = has_pin || s->origin > FS__ORIGIN__ORIGIN_EMPTY;
    Fs__Result *result;
    int rc = fs_admin_call(a, entry, FS_CALL(GET_INODE, get_inode, FS_MESSAGE(GetInode, get_inode, .inode = s->id)), &result);

    if (rc == 0 && result->n_inodes == 0)
        return fs_admin_fail(a, DFS_EPROTO, "cannot decode the gateway's response");
    if (rc == 0 && is_clone && s->counters->files == 0 && is_untouched(result->inodes[0]))
        rc = clone_mark_set(a, entry, s->id, 0);
    if (rc != 0 && rc != EEXIST)
        return rc;
    return clone_mark_get(a, entry, s->id, writer);
}

int clone_mark_remove(struct fs_admin *a, const Fs__Entry *entry, uint64_t root)
{
    Fs__SetXattr *removal =
        FS_MESSAGE(SetXattr, set_xattr, .inode = root, .name = fs_binary(BYTES_LIT(CLONE_MARK_XATTR)), .removes = true);

    return fs_admin_call(a, entry, FS_CALL(SET_XATTR, set_xattr, removal), NULL);
}
