/* Adds subvolumes to fs_store_rig.h.  Their rows are checked by the audit of `dfs fs check`. */
#ifndef DFS_TESTS_SUPPORT_FS_SUBVOLUME_RIG_H
#define DFS_TESTS_SUPPORT_FS_SUBVOLUME_RIG_H

#include "cli/fs/fs_audit.h"
#include "cli/journal/content_check.h"
#include "tests/support/fs_store_rig.h"

static inline Fs__Result *rig_create_subvolume(const char *name, uint64_t quota_bytes, uint64_t quota_files)
{
    return RIG_CALL(CREATE_SUBVOLUME, CreateSubvolume, create_subvolume, .name = (char *)name, .mode = 0777,
                    .quota_bytes = quota_bytes, .quota_files = quota_files);
}

/* Returns the id. */
static inline uint64_t rig_subvolume(const char *name, uint64_t quota_bytes, uint64_t quota_files)
{
    const Fs__Result *r = rig_create_subvolume(name, quota_bytes, quota_files);

    CHECK(r->error == 0 && !r->existed);
    return r->subvolumes[0]->id;
}

/* Makes the further calls as a command. */
static inline void rig_use_no_key(void)
{
    rig.key = 0;
    rig.client = 0;
}

/* Adds a confined key, and makes the further calls with it, as a new client. */
static inline void rig_confine(uint64_t subvolume)
{
    rig_use_no_key();
    rig.key = RIG_CALL(ADD_KEY, AddKey, add_key, .subvolume = subvolume)->keys[0]->id;
    rig.client = rig_register(false);
}

/* The next four replace functions whose files need the real map.  rig_audit_needles() checks the needles instead. */

bool needle_inventory_mark(struct needle_inventory *inventory, const struct fid *first, uint32_t count)
{
    (void)inventory, (void)first, (void)count;
    return true;
}

int needle_inventory_mark_grant(struct needle_inventory *inventory, struct arena *arena, struct bytes value)
{
    (void)inventory, (void)arena, (void)value;
    return 0;
}

struct needle_name needle_name_of(const struct fid *)
{
    return (struct needle_name){.text = ""};
}

const char *needle_inventory_collection(const struct needle_inventory *inventory, uint32_t volume_id)
{
    (void)inventory, (void)volume_id;
    return "";
}

void check_report_add_misplaced(struct check_report *r, const char *container, uint64_t bytes, const char *example)
{
    (void)r, (void)container, (void)bytes, (void)example;
}

void check_report_add(struct check_report *r, enum check_fault kind, struct check_subject subject, const char *fmt, ...)
{
    (void)kind, (void)subject, (void)fmt;
    r->found[FAULT_ROWS]++;
}

/* The number of faults that `dfs fs check` would find in the rows, without the row at the index `omitted`. */
static inline uint64_t rig_check_without(size_t omitted)
{
    struct check_report report = {0};
    /* With one page, a pointer that is kept for too long shows. */
    struct fs_audit audit = {.report = &report, .inodes.cache_pages = 1, .contents.cache_pages = 1, .names.cache_pages = 1};

    for (size_t i = 0; i < FS_AUDIT_RANGES; i++) {
        const struct fs_audit_range *range = &fs_audit_ranges[i];
        size_t end = range->to[0] != '\0' ? memory_map_find(bytes_str(range->to)) : memory_map.count;

        for (size_t at = memory_map_find(bytes_str(range->from)); at < end; at++)
            if (at != omitted)
                CHECK(fs_audit_row(&audit, memory_map.rows[at]->key, memory_map.rows[at]->value) == 0);
    }
    fs_audit_finish(&audit);
    uint64_t faults = audit.corrupt_rows + report.found[FAULT_ROWS];

    fs_audit_release(&audit);
    return faults;
}

static inline void rig_check(void)
{
    CHECK(rig_check_without(SIZE_MAX) == 0);
    rig_audit_needles();
}

#endif
