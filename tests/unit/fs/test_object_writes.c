/* What a bucket's PUT, DELETE and changes of metadata do to a file system, and what a mount's changes do to the objects. */
#include "tests/unit/bench/unit.h"

#include <endian.h>
#include <inttypes.h>
#include <linux/posix_acl.h>
#include <linux/posix_acl_xattr.h>

#include "gateway/fs/store/quotas.h"
#include "gateway/fs/store/xattrs.h"
#include "gateway/s3/base/etag.h"
#include "gateway/s3/base/gateway.h"
#include "tests/support/fs_object_rig.h"

static uint64_t top;

static int set_up(void **)
{
    rig_start_bucket();
    top = rig_bucket.subvolume;
    return 0;
}

static int tear_down(void **)
{
    rig_check();
    rig_stop();
    return 0;
}

/* ---- the bucket ---- */

static uint32_t put(const char *key, uint32_t size)
{
    return rig_put(rig_new_put(key, size != 0, size))->error;
}

static S3__Result *get(const char *key)
{
    S3__GetObject call = S3__GET_OBJECT__INIT;

    call.key = (char *)key;
    return rig_s3(S3_CALL(GET_OBJECT, get_object, &call));
}

static const char *etag(const char *key)
{
    const S3__Object *object = get(key)->object;

    return s3_etag_format(object->md5, object->parts, rig_alloc(ETAG_TEXT_MAX, 1)).p;
}

static S3__Deletion *deletion(const char *key)
{
    S3__Deletion *d = RIG_S3_NEW(deletion);

    d->key = (char *)key;
    return d;
}

static S3__Result *delete_all(S3__Deletion **deletions, size_t count)
{
    S3__DeleteObjects call = S3__DELETE_OBJECTS__INIT;

    call.deletions = deletions;
    call.n_deletions = count;
    return rig_s3(S3_CALL(DELETE_OBJECTS, delete_objects, &call));
}

static void delete_key(const char *key)
{
    assert_int_equal(delete_all((S3__Deletion *[]){deletion(key)}, 1)->items[0]->error, S3_OK);
}

static Fs__Result *try_list(uint32_t limit)
{
    S3__List call = S3__LIST__INIT;

    call.limit = limit;
    return rig_try_s3(S3_CALL(LIST, list, &call));
}

/* Each is followed by a space. */
static const char *keys(void)
{
    const S3__Result *page = rig_s3_result(try_list(S3_PAGE_MAX));
    const char *text = "";

    for (size_t i = 0; i < page->n_items; i++)
        text = arena_printf(&rig.arena, "%s%s ", text, page->items[i]->key);
    return text;
}

static S3__Pair **pair(const char *name, const char *value)
{
    S3__Pair **list = rig_alloc(1, sizeof(S3__Pair *));

    list[0] = RIG_S3_NEW(pair);
    list[0]->name = (char *)name;
    list[0]->value = (char *)value;
    return list;
}

static S3__PutObject *with_metadata(S3__PutObject *call)
{
    call->object->owner = (char *)"alice";
    call->object->acl = S3__ACL__PUBLIC_READ;
    call->object->headers = pair("x-amz-meta-note", "a&b=c+d %\xc3\xa9");
    call->object->n_headers = 1;
    call->object->tags = pair("team", "a b");
    call->object->n_tags = 1;
    return call;
}

static uint32_t set(const char *key, S3__Attribute attribute, S3__Object *values)
{
    S3__SetObject call = S3__SET_OBJECT__INIT;

    call.key = (char *)key;
    call.attribute = attribute;
    call.values = values;
    return rig_s3(S3_CALL(SET_OBJECT, set_object, &call))->error;
}

/* ---- the file system ---- */

static Fs__Inode *inode_at(uint64_t directory, const char *name)
{
    const Fs__Result *r = rig_lookup(directory, name);

    return r->error == 0 ? r->inodes[0] : NULL;
}

static void set_owner_and_mode(uint64_t id, uint32_t owner, uint32_t mode)
{
    Fs__Attributes *a = FS_MESSAGE(Attributes, attributes, .mask = FS_SET_MODE | FS_SET_UID | FS_SET_GID, .mode = mode,
                                   .uid = owner, .gid = owner + 1);

    assert_int_equal(RIG_CALL(COMMIT, Commit, commit, .inode = id, .attributes = a)->error, 0);
}

static void set_xattr(uint64_t id, const char *name, struct bytes value)
{
    assert_int_equal(
        RIG_CALL(SET_XATTR, SetXattr, set_xattr, .inode = id, .name = rig_text(name), .value = fs_binary(value))->error, 0);
}

static const char *xattr(uint64_t id, const char *name)
{
    return arena_text(&rig.arena, fs_bytes(RIG_CALL(GET_XATTR, GetXattr, get_xattr, .inode = id, .name = rig_text(name))->value));
}

/* The owning group may only read and search, but a named user raises the mask. */
static void set_acl(uint64_t id, const char *name)
{
    static const uint16_t entries[][2] = {{ACL_USER_OBJ, 7}, {ACL_USER, 7}, {ACL_GROUP_OBJ, 5}, {ACL_MASK, 7}, {ACL_OTHER, 0}};
    struct {
        struct posix_acl_xattr_header header;
        struct posix_acl_xattr_entry entries[ARRAY_LEN(entries)];
    } acl = {.header.a_version = htole32(POSIX_ACL_XATTR_VERSION)};

    for (size_t i = 0; i < ARRAY_LEN(entries); i++)
        acl.entries[i] = (struct posix_acl_xattr_entry){htole16(entries[i][0]), htole16(entries[i][1]), htole32(77)};
    set_xattr(id, name, bytes_of(&acl, sizeof acl));
}

/* ---- names ---- */

static void parents_come_and_go_with_their_keys(void **)
{
    assert_int_equal(put("a/b/c", 10), S3_OK);
    assert_int_equal(put("a/d", 0), S3_OK);
    assert_string_equal(keys(), "a/b/c a/d ");
    assert_int_equal(get("a/")->error, S3_NO_SUCH_KEY);
    assert_int_equal(inode_at(inode_at(inode_at(top, "a")->id, "b")->id, "c")->size, 10);
    delete_key("a/b/c");
    assert_null(inode_at(inode_at(top, "a")->id, "b"));
    delete_key("a/d");
    assert_null(inode_at(top, "a"));
}

static void a_directory_is_a_key_once_anybody_wants_it(void **)
{
    put("marked/f", 1);
    put("marked/", 0);
    put("touched/f", 1);
    set_owner_and_mode(inode_at(top, "touched")->id, 5, 0755);
    rig_make(top, "made", S_IFDIR);
    put("made/f", 1);
    delete_all((S3__Deletion *[]){deletion("marked/f"), deletion("touched/f"), deletion("made/f")}, 3);
    assert_string_equal(keys(), "made/ marked/ touched/ ");
}

static void a_marker_may_be_deleted_before_its_keys(void **)
{
    rig_put(with_metadata(rig_new_put("d/", 0, 0)));
    put("d/f", 1);
    delete_key("d/");
    assert_string_equal(keys(), "d/f ");
    assert_int_equal(inode_at(top, "d")->xattrs, 0);
    delete_key("d/f");
    assert_null(inode_at(top, "d"));
}

static void an_implicit_directory_takes_no_place_in_a_page(void **)
{
    put("a/b/c", 1);
    put("z/f", 1);
    assert_string_equal(rig_s3_result(try_list(1))->items[0]->key, "a/b/c");
    const Fs__Result *full = try_list(2);

    assert_int_equal(full->object_result->listed, 2);
    assert_int_equal(full->object_result->result.len, 0); /* it is not truncated */
}

static void an_undo_brings_back_no_further_keys(void **)
{
    put("a/b/c", 10);
    const char *before = etag("a/b/c");

    delete_key("a/b/c");
    assert_int_equal(rig_undo("web", rig.now_ms - 1000, false)->error, 0);
    assert_string_equal(keys(), "a/b/c ");
    assert_string_equal(etag("a/b/c"), before);
}

static void assert_has_metadata(const char *key)
{
    const S3__Object *object = get(key)->object;

    assert_non_null(object);
    assert_true(object->acl == S3__ACL__PUBLIC_READ && object->n_headers == 1 && object->n_tags == 1);
    assert_string_equal(object->tags[0]->value, "a b");
}

static void an_undo_brings_back_the_keys_of_directories(void **)
{
    static const char *const orders[][5] = {
        {"d/", "d/a", "d/e/", "d/e/f", "d/z"}, {"d/a", "d/", "d/z", "d/e/f", "d/e/"}, {"d/e/", "d/z", "d/a", "d/", "d/e/f"}};

    rig_put(with_metadata(rig_new_put("d/", 0, 0)));
    rig_make(inode_at(top, "d")->id, "e", S_IFDIR);
    put("d/a", 1);
    put("d/e/f", 1);
    put("d/z", 1);
    for (size_t i = 0; i < ARRAY_LEN(orders); i++) {
        rig.now_ms += 1000;
        for (size_t k = 0; k < ARRAY_LEN(orders[i]); k++)
            delete_key(orders[i][k]);
        assert_null(inode_at(top, "d"));
        rig_check();
        assert_int_equal(rig_undo("web", rig.now_ms, true)->n_changes, 5);
        assert_null(inode_at(top, "d"));
        assert_int_equal(rig_undo_removals("web", rig.now_ms)->n_changes, 5);
        assert_string_equal(keys(), "d/ d/a d/e/ d/e/f d/z ");
        assert_has_metadata("d/");
        assert_int_equal(rig_count(rig_rows(FS_ROW_GARBAGE)), 0);
    }
}

static void the_key_alone_is_undone_or_purged(void **)
{
    rig_put(with_metadata(rig_new_put("d/", 0, 0)));
    put("d/f", 1);
    delete_key("d/");
    assert_int_equal(rig_undo("web/d", 0, true)->n_changes, 1);
    assert_string_equal(keys(), "d/f ");
    memory_map.is_full = true;
    assert_int_equal(rig_undo("web/d", 0, false)->n_changes, 1);
    memory_map.is_full = false;
    assert_has_metadata("d/");
    delete_key("d/");
    put("d/", 0);
    assert_int_equal(rig_undo("web", 1, false)->n_changes, 0);
    assert_int_equal(get("d/")->object->n_tags, 0);
    delete_key("d/");
    rig_purge("web", false);
    assert_int_equal(rig_count(rig_rows(FS_ROW_GARBAGE)), 0);
    assert_string_equal(keys(), "d/f ");
}

static void the_oldest_of_several_keys_returns(void **)
{
    rig_put(with_metadata(rig_new_put("d/", 0, 0)));
    put("d/f", 1);
    delete_key("d/");
    put("d/", 0);
    delete_key("d/");
    assert_int_equal(rig_undo_removals("web", 1)->n_changes, 1);
    assert_has_metadata("d/");
}

static void a_key_returns_to_the_directory_that_has_taken_its_name(void **)
{
    rig_put(with_metadata(rig_new_put("empty/", 0, 0)));
    rig_put(with_metadata(rig_new_put("full/", 0, 0)));
    put("full/old", 1);
    delete_all((S3__Deletion *[]){deletion("empty/"), deletion("full/"), deletion("full/old")}, 3);
    put("empty/new", 1);
    put("full/new", 1);
    assert_int_equal(rig_undo_removals("web", 1)->n_changes, 3);
    assert_string_equal(keys(), "empty/ empty/new full/ full/new full/old ");
    assert_has_metadata("empty/");
    assert_has_metadata("full/");
    assert_int_equal(rig_undo_removals("web", 1)->n_changes, 0);
}

static void the_largest_keys_of_directories_fit_in_transactions(void **)
{
    enum { DIRECTORIES = 20 };
    const struct bytes value = bytes_of(rig_alloc(FS_XATTR_BYTES_MAX, 1), FS_XATTR_BYTES_MAX);
    S3__Deletion *deletions[DIRECTORIES];

    for (size_t i = 0; i < DIRECTORIES; i++) {
        uint64_t directory = rig_make(top, arena_printf(&rig.arena, "%zu", i), S_IFDIR);

        rig_make(directory, "f", S_IFREG);
        set_xattr(directory, FS_S3_HEADERS_XATTR, value);
        set_xattr(directory, FS_S3_TAGS_XATTR, value);
        deletions[i] = deletion(arena_printf(&rig.arena, "%zu/", i));
    }
    for (size_t done = 0; done < DIRECTORIES;)
        done += delete_all(deletions + done, DIRECTORIES - done)->n_items;
    assert_int_equal(rig_count(rig_rows(FS_ROW_XATTR)), 0);
    rig_check();
    assert_int_equal(rig_undo_removals("web", 1)->n_changes, DIRECTORIES);
    assert_int_equal(rig_count(rig_rows(FS_ROW_XATTR)), 2 * DIRECTORIES);
}

static void bad_keys_change_nothing(void **)
{
    static const char *const invalid[] = {"/a", "a//b", "../a", "a/./b", "a/..", "new/"};
    static const char *const blocked[] = {"file/x", "directory", "pipe", "pipe/x"};

    put("file", 1);
    put("directory/x", 1);
    rig_make(top, "pipe", S_IFIFO);
    for (size_t i = 0; i < ARRAY_LEN(invalid); i++) {
        assert_int_equal(put(invalid[i], 1), S3_INVALID_ARGUMENT);
        delete_key(invalid[i]);
    }
    for (size_t i = 0; i < ARRAY_LEN(blocked); i++) {
        assert_int_equal(put(blocked[i], 1), S3_KEY_CONFLICT);
        delete_key(blocked[i]);
    }
    assert_int_equal(put("file/", 0), S3_KEY_CONFLICT);
    assert_int_equal(put(arena_printf(&rig.arena, "x/%0256d", 0), 1), S3_KEY_TOO_LONG);
    assert_string_equal(keys(), "directory/x file ");
    assert_non_null(inode_at(top, "pipe"));
}

/* Returns the name that the holder would have given it as a conflict copy. */
static const char *make_conflict_copy(uint32_t type)
{
    const char *name = arena_printf(&rig.arena, "f.conflict-%" PRIu64, fs_inode_number(rig_make(top, "f", type)));

    rig_rename(top, "f", top, name);
    return name;
}

static void a_conflict_copy_is_no_object_until_it_is_renamed(void **)
{
    const char *file = make_conflict_copy(S_IFREG);
    const char *directory = make_conflict_copy(S_IFDIR);
    const char *below = arena_printf(&rig.arena, "%s/x", directory);

    rig_make(rig_lookup(top, directory)->inodes[0]->id, "x", S_IFREG);
    assert_string_equal(keys(), "");
    assert_int_equal(get(file)->error, S3_NO_SUCH_KEY);
    assert_int_equal(get(below)->error, S3_NO_SUCH_KEY);
    assert_int_equal(put(file, 1), S3_KEY_CONFLICT);
    delete_key(file);
    delete_key(below);
    rig_rename(top, file, top, "a");
    rig_rename(top, directory, top, "b");
    assert_string_equal(keys(), "a b/ b/x ");
}

static void a_name_that_resembles_a_conflict_copy_is_a_key(void **)
{
    uint64_t last = fs_inode_number(rig_make(top, "a.conflict-1", S_IFREG));
    const char *next = arena_printf(&rig.arena, "b.conflict-%" PRIu64, last + 1);

    assert_int_equal(get("a.conflict-1")->error, S3_OK);
    assert_int_equal(put(next, 1), S3_OK);
    assert_int_equal(get(next)->error, S3_OK);
}

static void the_root_does_not_reach_into_subvolumes(void **)
{
    put("f", 1);
    rig_bucket.subvolume = 0;
    assert_int_equal(put("web/g", 1), S3_KEY_CONFLICT);
    delete_key("web/f");
    delete_key("web/");
    assert_int_equal(inode_at(top, "f")->size, 1);
    assert_int_equal(put("x/y", 1), S3_OK);
    assert_string_equal(keys(), "x/y ");
}

static void the_largest_calls_fit_in_a_transaction(void **)
{
    char key[S3_KEY_MAX + 1] = "";
    S3__Deletion *deletions[S3_PAGE_MAX];
    size_t done = 0;

    for (size_t i = 0; i < S3_KEY_MAX; i++)
        key[i] = i % 2 == 0 || i == S3_KEY_MAX - 1 ? 'k' : '/';
    assert_int_equal(rig_put(rig_new_put(key, S3_PART_CHUNKS_MAX, S3_PART_MAX / S3_PART_CHUNKS_MAX))->error, S3_OK);
    for (size_t i = 0; i < S3_PAGE_MAX; i++) {
        deletions[i] = deletion(i == 100 ? key : arena_printf(&rig.arena, "d%zu/%0200zu", i / 3, i));
        if (i != 100)
            assert_int_equal(put(deletions[i]->key, 0), S3_OK);
    }
    while (done < S3_PAGE_MAX) {
        memory_map.miss_at = 5;
        done += delete_all(deletions + done, S3_PAGE_MAX - done)->n_items;
    }
    assert_int_equal(rig_inode(top)->links, 2);
}

/* ---- conditions ---- */

static void conditions_see_the_changes_of_a_mount(void **)
{
    S3__Conditions conditions = S3__CONDITIONS__INIT;
    S3__PutObject *call = rig_new_put("d/f", 1, 20);
    S3__Deletion *d = deletion("d/f");

    call->conditions = &conditions;
    d->conditions = &conditions;
    conditions.if_match = (char *)"*";
    assert_int_equal(rig_put(call)->error, S3_NO_SUCH_KEY);
    put("d/f", 10);
    conditions.if_match = (char *)etag("d/f");
    rig_write(get("d/f")->object->body, 0, 1, 1, 0);
    assert_int_equal(rig_put(call)->error, S3_PRECONDITION_FAILED);
    assert_int_equal(delete_all(&d, 1)->items[0]->error, S3_PRECONDITION_FAILED);
    conditions.if_match = (char *)etag("d/f");
    assert_int_equal(rig_put(call)->error, S3_OK);
    assert_int_equal(get("d/f")->object->size, 20);
}

/* ---- metadata ---- */

static void only_a_change_of_content_drops_the_info(void **)
{
    rig_put(with_metadata(rig_new_put("f", 1, 10)));
    const char *uploaded = etag("f");
    const Fs__Inode *inode = inode_at(top, "f");
    Fs__Needle *needle = rig_needle(10);
    Fs__Extent *extent = FS_MESSAGE(Extent, extent, .length = 10, .needle = 1);

    assert_string_equal(uploaded, "\"000000000000000a0000000000000000\"");
    assert_string_equal(xattr(inode->id, FS_S3_TAGS_XATTR), "team=a%20b");
    set_owner_and_mode(inode->id, 5, 0600);
    RIG_CALL(MOVE, Move, move, .inode = inode->id, .version = inode->version, .needles = &needle, .n_needles = 1,
             .extents = &extent, .n_extents = 1);
    rig_rename(top, "f", top, "g");
    const S3__Object *object = get("g")->object;

    assert_int_equal(object->chunk->key, needle->key);
    assert_string_equal(etag("g"), uploaded);
    assert_string_equal(object->headers[0]->value, "a&b=c+d %\xc3\xa9");
    assert_string_equal(object->owner, "alice");
    rig.client = rig_register(false);
    rig_write(inode->id, 10, 1, 1, 0);
    object = get("g")->object;
    assert_true(object->parts == 1 && object->acl == S3__ACL__PRIVATE && object->n_headers == 0 && object->n_tags == 1);
    assert_string_equal(object->owner, "owner");
}

static void a_restored_file_keeps_its_headers(void **)
{
    uint64_t file = rig_make(top, "f", S_IFREG);

    set_xattr(file, FS_S3_HEADERS_XATTR, BYTES_LIT("content-type=text/csv"));
    rig_write(file, 0, 10, 1, 0);
    RIG_CALL(RESIZE, Resize, resize, .inode = file, .size = 20);
    assert_int_equal(get("f")->object->n_headers, 1);
}

static void invalid_xattrs_count_as_absent(void **)
{
    static const char *const headers[] = {
        "x-amz-meta-a=%0D%0ASet-Cookie:x", "set-cookie=x",      "x-amz-meta-a=%00", "x-amz-meta-a=%",
        "x-amz-meta-a=1&X-Amz-Meta-A=2",   "x-amz-meta-a%20b=1"};
    static const char *const tags[] = {"a=%3Cb%3E", "aws:a=1", "a=1&a=2", "a=%FF", "a&b&c&d&e&f&g&h&i&j&k"};
    uint64_t file = rig_make(top, "f", S_IFREG);

    for (size_t i = 0; i < ARRAY_LEN(headers); i++) {
        set_xattr(file, FS_S3_HEADERS_XATTR, bytes_str(headers[i]));
        assert_int_equal(get("f")->object->n_headers, 0);
    }
    for (size_t i = 0; i < ARRAY_LEN(tags); i++) {
        set_xattr(file, FS_S3_TAGS_XATTR, bytes_str(tags[i]));
        assert_int_equal(get("f")->object->n_tags, 0);
    }
    set_xattr(file, FS_S3_HEADERS_XATTR, BYTES_LIT("Content-Type=text/csv"));
    assert_string_equal(get("f")->object->headers[0]->name, "content-type");
    set_xattr(file, FS_S3_TAGS_XATTR, BYTES_NONE);
    assert_int_equal(set("f", S3__ATTRIBUTE__OBJECT_TAGS, with_metadata(rig_new_put("f", 0, 0))->object), S3_OK);
    assert_int_equal(rig_inode(file)->xattrs, 2);
}

static void a_copy_onto_itself_keeps_the_content(void **)
{
    S3__PutObject *copy = with_metadata(rig_new_put("f", 0, 0));

    put("f", 10);
    const char *before = etag("f");

    copy->part = NULL;
    copy->source_key = copy->key;
    copy->source = get("f")->object;
    assert_int_equal(rig_put(copy)->error, S3_OK);
    assert_string_equal(etag("f"), before);
    assert_true(get("f")->object->body == copy->source->body && get("f")->object->n_headers == 1);
    rig_write(copy->source->body, 0, 1, 1, 0);
    assert_int_equal(rig_put(copy)->error, S3_SERVICE_UNAVAILABLE);
}

static void an_acl_needs_no_upload_and_obeys_the_block(void **)
{
    S3__PutObject *call = with_metadata(rig_new_put("d/g", 1, 10));

    rig_make(top, "f", S_IFREG);
    const char *before = etag("f");

    rig_bucket.blocks_acls = true;
    assert_int_equal(rig_put(call)->error, S3_ACCESS_DENIED);
    assert_int_equal(set("f", S3__ATTRIBUTE__OBJECT_ACL, call->object), S3_ACCESS_DENIED);
    rig_bucket.blocks_acls = false;
    assert_int_equal(set("f", S3__ATTRIBUTE__OBJECT_ACL, call->object), S3_OK);
    assert_int_equal(get("f")->object->acl, S3__ACL__PUBLIC_READ);
    assert_string_equal(etag("f"), before);
}

/* ---- owners and permissions ---- */

static void a_new_file_follows_its_parent_and_a_replacement_the_old_one(void **)
{
    set_owner_and_mode(top, 1000, S_ISGID | 0750);
    put("d/f", 1);
    const Fs__Inode *d = inode_at(top, "d");
    const Fs__Inode *f = inode_at(d->id, "f");

    assert_true(d->mode == (S_IFDIR | S_ISGID | 0750) && d->uid == 1000 && d->gid == 1001);
    assert_true(f->mode == (S_IFREG | 0640) && f->uid == 1000 && f->gid == 1001);
    set_owner_and_mode(f->id, 2000, S_ISUID | 0700);
    set_acl(f->id, FS_ACCESS_ACL_XATTR);
    set_xattr(f->id, FS_CAPABILITY_XATTR, BYTES_LIT("x"));
    put("d/f", 2);
    const Fs__Inode *g = inode_at(d->id, "f");

    assert_true(g->id != f->id && g->mode == (S_IFREG | 0770) && g->uid == 2000 && g->has_access_acl && !g->has_capability);
    assert_true(rig_inode(f->id)->links == 0 && rig_inode(f->id)->size == 1);
}

static void inherited_acls_limit_the_new_directories(void **)
{
    enum { ENTRIES = 500 };
    struct {
        struct posix_acl_xattr_header header;
        struct posix_acl_xattr_entry entries[ENTRIES];
    } acl = {.header.a_version = htole32(POSIX_ACL_XATTR_VERSION)};
    char key[S3_KEY_MAX] = "";

    for (uint32_t i = 0; i < ENTRIES; i++)
        acl.entries[i] = (struct posix_acl_xattr_entry){htole16(ACL_USER), htole16(7), htole32(i)};
    acl.entries[0].e_tag = htole16(ACL_USER_OBJ);
    acl.entries[ENTRIES - 3].e_tag = htole16(ACL_GROUP_OBJ);
    acl.entries[ENTRIES - 2].e_tag = htole16(ACL_MASK);
    acl.entries[ENTRIES - 1].e_tag = htole16(ACL_OTHER);
    set_xattr(top, FS_DEFAULT_ACL_XATTR, bytes_of(&acl, sizeof acl));
    for (size_t i = 0; i < 300; i++)
        key[i] = i % 2 == 0 ? 'd' : '/';
    assert_int_equal(put(key, 0), S3_KEY_TOO_LONG);
    assert_null(inode_at(top, "d"));
    assert_int_equal(put(key + 150, 0), S3_OK);
    assert_int_equal(put(key, 0), S3_OK);
}

static void the_group_gets_no_rights_of_the_mask(void **)
{
    set_acl(top, FS_ACCESS_ACL_XATTR);
    put("plain", 1);
    assert_int_equal(inode_at(top, "plain")->mode, S_IFREG | 0640);
    set_acl(top, FS_DEFAULT_ACL_XATTR);
    put("d/f", 1);
    const Fs__Inode *f = inode_at(inode_at(top, "d")->id, "f");

    assert_true(f->mode == (S_IFREG | 0660) && f->has_access_acl);
}

/* ---- limits and leases ---- */

static uint32_t fs_error_of_put(S3__PutObject *call)
{
    return rig_try_s3(S3_CALL(PUT_OBJECT, put_object, call))->error;
}

static void the_quota_counts_a_replacement_once(void **)
{
    S3__Empty empty = S3__EMPTY__INIT;

    RIG_CALL(SET_QUOTA, SetQuota, set_quota, .subvolume = top, .sets_bytes = true, .bytes = 100);
    assert_int_equal(put("f", 80), S3_OK);
    assert_int_equal(put("f", 90), S3_OK);
    assert_int_equal(fs_error_of_put(rig_new_put("d/g", 1, 11)), EDQUOT);
    assert_null(inode_at(top, "d"));
    assert_int_equal(rig_s3(S3_CALL(GET_USAGE, get_usage, &empty))->quota_left_bytes, 10);
}

static void empty_objects_meet_the_limit_on_metadata(void **)
{
    char *note = memset(rig_alloc(8001, 1), '%', 8000);
    uint32_t error = 0;

    RIG_CALL(SET_QUOTA, SetQuota, set_quota, .subvolume = top, .sets_bytes = true, .bytes = 100);
    for (uint32_t i = 0; i < 400 && error == 0; i++) {
        S3__PutObject *call = rig_new_put(arena_printf(&rig.arena, "%u", i), 0, 0);

        call->object->headers = pair("content-type", note);
        call->object->n_headers = 1;
        error = fs_error_of_put(call);
    }
    assert_int_equal(error, EDQUOT);
    delete_key("0");
}

static void a_trash_beyond_the_free_space_stops_replacements(void **)
{
    const uint32_t quota_bytes = 1u << 20;
    const Fs__Result *r = NULL;

    RIG_CALL(SET_QUOTA, SetQuota, set_quota, .sets_bytes = true, .bytes = quota_bytes);
    rig.holder.base.space.room_bytes = UINT64_C(4) * quota_bytes;
    for (uint32_t i = 0; i < 100 && (r == NULL || r->error == 0); i++)
        r = rig_try_s3(S3_CALL(PUT_OBJECT, put_object, rig_new_put("f", 1, quota_bytes)));
    assert_true(r->error == EDQUOT && r->awaits_room);
    rig.now_ms += FS_EXCESS_GRACE_MS;
    r = rig_try_s3(S3_CALL(PUT_OBJECT, put_object, rig_new_put("f", 1, quota_bytes)));
    assert_true(r->error == EDQUOT && !r->awaits_room);
    delete_key("f");
    assert_string_equal(keys(), "");
}

static void a_full_store_takes_only_tags_and_deletions(void **)
{
    S3__PutObject *call = rig_new_put("g", 1, 10);

    put("d/f", 10);
    memory_map.is_full = true;
    assert_int_equal(rig_s3(S3_CALL(PUT_OBJECT, put_object, call))->error, S3_INSUFFICIENT_STORAGE);
    memory_map.expects_servers = true;
    assert_int_equal(rig_s3(S3_CALL(PUT_OBJECT, put_object, call))->error, S3_SERVICE_UNAVAILABLE);
    assert_int_equal(set("d/f", S3__ATTRIBUTE__OBJECT_TAGS, with_metadata(rig_new_put("f", 0, 0))->object), S3_OK);
    delete_key("d/f");
    assert_string_equal(keys(), "");
}

static void a_put_waits_for_a_lease_on_its_directory(void **)
{
    struct rig_mount mount;
    Fs__Call *call = FS_CALL(GET_INODE, get_inode, FS_MESSAGE(GetInode, get_inode, .inode = top));

    rig_mount(&mount, 0, false);
    rig.now_ms += 10 * FS_LEASE_MS;
    rig.feed_id = rig.holder.feed.id;
    rig.feed_position = rig.holder.feed.position;
    call->directory_request = FS_MESSAGE(DirectoryRequest, directory_request, .directory = top, .limit = 10);
    assert_non_null(rig_call_as(&mount, call)->directory_lease);
    assert_int_equal(fs_error_of_put(rig_new_put("d/f", 0, 0)), FS_LEASED);
    rig.now_ms += 10 * FS_LEASE_MS;
    assert_int_equal(put("d/f", 0), S3_OK);
}

/* A mount that buffers gets an exclusive lease on that directory of the bucket, by creating a file there. */
static void lease_exclusively(const char *name)
{
    uint64_t directory = inode_at(top, name)->id;
    struct rig_mount mount;
    Fs__Call *call = FS_CALL(GET_INODE, get_inode, FS_MESSAGE(GetInode, get_inode, .inode = directory));

    rig_mount(&mount, top, true);
    for (uint32_t i = 0; i < 10; i++) {
        rig.now_ms += FS_LEASE_MS / 2;
        rig_pass(FS_JOB_SPACE);
        fs_periods_note_commit(&rig.holder.periods);
        RIG_CALL_AS(&mount, POLL, Poll, poll, .census = 0);
    }
    call->directory_request = FS_MESSAGE(DirectoryRequest, directory_request, .directory = directory);
    rig_call_as(&mount, call);
    const Fs__Result *r =
        RIG_CALL_AS(&mount, CREATE, Create, create, .directory = directory, .name = rig_text("new"), .mode = S_IFREG);

    assert_true(r->buffering != NULL && r->buffering->n_directories != 0);
}

static void deletions_before_an_exclusive_lease_count(void **)
{
    S3__Deletion *deletions[] = {deletion("free/f"), deletion("leased/f"), deletion("free/g")};
    S3__DeleteObjects rest = S3__DELETE_OBJECTS__INIT;

    for (size_t i = 0; i < ARRAY_LEN(deletions); i++)
        put(deletions[i]->key, 1);
    lease_exclusively("leased");
    assert_int_equal(delete_all(deletions, ARRAY_LEN(deletions))->n_items, 1);
    assert_int_equal(get("free/f")->error, S3_NO_SUCH_KEY);
    rest.deletions = deletions + 1;
    rest.n_deletions = 2;
    assert_int_equal(rig_try_s3(S3_CALL(DELETE_OBJECTS, delete_objects, &rest))->error, FS_LEASED);
    assert_int_equal(get("free/g")->error, S3_OK);
}

static Fs__Result *try_get_if_public(const char *key)
{
    S3__GetObject call = S3__GET_OBJECT__INIT;

    call.key = (char *)key;
    call.needs_public_acl = true;
    return rig_try_s3(S3_CALL(GET_OBJECT, get_object, &call));
}

static void a_stranger_recalls_a_lease_only_for_a_public_object(void **)
{
    put("d/private", 1);
    rig_put(with_metadata(rig_new_put("d/public", 1, 1)));
    assert_int_equal(rig_s3_result(try_get_if_public("d/public"))->error, S3_OK);
    lease_exclusively("d");
    uint64_t position = rig.holder.feed.position;

    assert_int_equal(rig_s3_result(try_get_if_public("d/private"))->error, S3_ACCESS_DENIED);
    assert_int_equal(rig_s3_result(try_get_if_public("d/missing"))->error, S3_ACCESS_DENIED);
    assert_int_equal(rig.holder.feed.position, position);
    assert_int_equal(try_get_if_public("d/public")->error, FS_LEASED);
    assert_true(rig.holder.feed.position > position);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(parents_come_and_go_with_their_keys),
        TEST(a_directory_is_a_key_once_anybody_wants_it),
        TEST(a_marker_may_be_deleted_before_its_keys),
        TEST(an_implicit_directory_takes_no_place_in_a_page),
        TEST(an_undo_brings_back_no_further_keys),
        TEST(an_undo_brings_back_the_keys_of_directories),
        TEST(the_key_alone_is_undone_or_purged),
        TEST(the_oldest_of_several_keys_returns),
        TEST(a_key_returns_to_the_directory_that_has_taken_its_name),
        TEST(the_largest_keys_of_directories_fit_in_transactions),
        TEST(bad_keys_change_nothing),
        TEST(a_conflict_copy_is_no_object_until_it_is_renamed),
        TEST(a_name_that_resembles_a_conflict_copy_is_a_key),
        TEST(the_root_does_not_reach_into_subvolumes),
        TEST(the_largest_calls_fit_in_a_transaction),
        TEST(conditions_see_the_changes_of_a_mount),
        TEST(only_a_change_of_content_drops_the_info),
        TEST(a_restored_file_keeps_its_headers),
        TEST(invalid_xattrs_count_as_absent),
        TEST(a_copy_onto_itself_keeps_the_content),
        TEST(an_acl_needs_no_upload_and_obeys_the_block),
        TEST(a_new_file_follows_its_parent_and_a_replacement_the_old_one),
        TEST(inherited_acls_limit_the_new_directories),
        TEST(the_group_gets_no_rights_of_the_mask),
        TEST(the_quota_counts_a_replacement_once),
        TEST(empty_objects_meet_the_limit_on_metadata),
        TEST(a_trash_beyond_the_free_space_stops_replacements),
        TEST(a_full_store_takes_only_tags_and_deletions),
        TEST(a_put_waits_for_a_lease_on_its_directory),
        TEST(deletions_before_an_exclusive_lease_count),
        TEST(a_stranger_recalls_a_lease_only_for_a_public_object),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
