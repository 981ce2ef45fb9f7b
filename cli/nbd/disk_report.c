/* Prints the list of disks, and the details of one. */
#include "cli/nbd/disk_report.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cli/admin/limit_options.h"
#include "gateway/nbd/disk_names.h"
#include "net/cluster/attachment.h"
#include "net/text/json_print.h"
#include "net/text/reporter.h"

#define LIST_ROW "%-*s  %10s  %10s  %10s  %10s  %s%s\n"

struct registers {
    struct journal_register *v;
    uint32_t count;
};

struct label {
    char text[JOURNAL_NAME_MAX];
};

static struct label label_of(const struct journal_register *reg)
{
    struct label out;

    if (reg->name[0] != '\0')
        snprintf(out.text, sizeof out.text, "%s", reg->name);
    else
        snprintf(out.text, sizeof out.text, "(removed %016" PRIx64 ")", reg->id);
    return out;
}

/* The label of the parent or of a clone. */
static struct label label_of_id(const struct registers *all, uint64_t id, const char *missing)
{
    struct label out;

    for (uint32_t i = 0; i < all->count; i++)
        if (all->v[i].id == id)
            return label_of(&all->v[i]);
    snprintf(out.text, sizeof out.text, "(%s %016" PRIx64 ")", missing, id);
    return out;
}

/* Removed disks come last. */
static int compare_names(const void *left, const void *right)
{
    const struct journal_register *a = left, *b = right;

    if ((a->name[0] == '\0') != (b->name[0] == '\0'))
        return a->name[0] == '\0' ? 1 : -1;
    return strcmp(label_of(a).text, label_of(b).text);
}

struct fenced_name {
    char text[GATEWAY_NAME_MAX + 32];
};

/* The gateway that now has the text may be another one, which is not fenced. */
static struct fenced_name name_of_fenced(const struct attachment_fence *fence)
{
    struct fenced_name out;

    snprintf(out.text, sizeof out.text, "%s%s", fence->is_only_for_id ? "an earlier gateway named " : "", fence->gateway.text);
    return out;
}

static void put_register(struct jsonw *w, const struct journal_register *reg, const char *collection)
{
    const struct attachment *a = &reg->attachment;

    jsonw_put_str(w, "Name", reg->name);
    jsonw_put_printf(w, "Id", "%016" PRIx64, reg->id);
    jsonw_put_u64(w, "SizeBytes", reg->usage.size_bytes);
    jsonw_put_u64(w, "LiveBytes", reg->usage.live_bytes);
    jsonw_put_u64(w, "StoredBytes", reg->usage.stored_bytes);
    jsonw_put_u64(w, "PinnedBytes", reg->usage.pinned_bytes);
    jsonw_put_u64(w, "Pins", reg->usage.pins);
    limit_put(w, reg->limit);
    jsonw_put_str(w, "Collection", collection);
    jsonw_put_str(w, "Holder", reg->holder != 0 ? reg->address : "");
    jsonw_put_u64(w, "Epoch", reg->epoch);
    jsonw_put_str(w, "Attached", attachment_is_active(a) ? a->gateway.text : "");
    jsonw_put_str(w, "MigrationTarget", a->target.text);
    jsonw_put_array(w, "Fenced");
    for (uint32_t i = 0; i < ATTACHMENT_FENCES_MAX && a->fences[i].gateway.text[0] != '\0'; i++)
        jsonw_string(w, bytes_str(name_of_fenced(&a->fences[i]).text));
    jsonw_array_end(w);
}

/* Prints each fact of the attachment on a line that begins with `subject`. */
static void print_attachment(const struct attachment *a, const char *subject)
{
    if (attachment_is_active(a))
        printf("%s attached to %s\n", subject, a->gateway.text);
    if (a->target.text[0] != '\0')
        printf("%s %s %s\n", subject, a->has_arrived ? "migrating to" : "admits", a->target.text);
    for (uint32_t i = 0; i < ATTACHMENT_FENCES_MAX && a->fences[i].gateway.text[0] != '\0'; i++)
        printf("%s fences %s until %s`dfs nbd migrate` admits it\n", subject, name_of_fenced(&a->fences[i]).text,
               a->fences[i].ends_with_clients ? "its clients disconnect or " : "");
}

/* ---- dfs nbd ls ---- */

static void list_as_json(const struct registers *all)
{
    struct jsonw w;

    jsonw_init(&w, true);
    jsonw_object(&w);
    for (int removed = 0; removed <= 1; removed++) {
        jsonw_put_array(&w, removed ? "Removed" : "Disks");
        for (const struct journal_register *reg = all->v; reg < all->v + all->count; reg++) {
            if ((reg->name[0] == '\0' || disk_is_import(reg->name)) != removed)
                continue;
            jsonw_object(&w);
            put_register(&w, reg, reg->collection);
            jsonw_object_end(&w);
        }
        jsonw_array_end(&w);
    }
    jsonw_object_end(&w);
    json_print(&w);
}

/* A cell and the blanks after it.  The width is 0 while no disk has a derived collection, and the column is then left out. */
struct collection_cell {
    char text[JOURNAL_NAME_MAX + 2];
};

static struct collection_cell collection_cell(const char *text, int width)
{
    struct collection_cell cell = {""};

    if (width > 0)
        snprintf(cell.text, sizeof cell.text, "%-*s  ", width, text[0] != '\0' ? text : "-");
    return cell;
}

static int collection_width(const struct registers *all)
{
    uint64_t width = 0;

    for (uint32_t i = 0; i < all->count; i++)
        width = max_u64(width, strlen(all->v[i].collection));
    return width > 0 ? (int)max_u64(width, strlen("COLLECTION")) : 0;
}

static void list_as_text(const struct registers *all)
{
    int width = (int)strlen("NAME");
    int column = collection_width(all);
    bool has_notes = false;

    for (uint32_t i = 0; i < all->count; i++)
        width = (int)max_u64((uint64_t)width, strlen(label_of(&all->v[i]).text));
    printf(LIST_ROW, width, "NAME", "SIZE", "LIVE", "STORED", "PINNED", collection_cell("COLLECTION", column).text, "HOLDER");
    for (const struct journal_register *reg = all->v; reg < all->v + all->count; reg++)
        printf(LIST_ROW, width, label_of(reg).text, phrase_bytes(reg->usage.size_bytes).text,
               phrase_bytes(reg->usage.live_bytes).text, phrase_bytes(reg->usage.stored_bytes).text,
               phrase_bytes(reg->usage.pinned_bytes).text, collection_cell(reg->collection, column).text,
               reg->holder != 0 ? reg->address : "-");
    for (const struct journal_register *reg = all->v; reg < all->v + all->count; reg++) {
        const struct attachment *a = &reg->attachment;
        char subject[JOURNAL_NAME_MAX + 1];

        snprintf(subject, sizeof subject, "%s:", label_of(reg).text);
        if (a->target.text[0] == '\0' && a->fences[0].gateway.text[0] == '\0' && !attachment_is_active(a))
            continue;
        if (!has_notes)
            printf("\n");
        has_notes = true;
        print_attachment(a, subject);
    }
    if (all->count != 0 && all->v[all->count - 1].name[0] == '\0')
        printf("\nA removed disk is listed for as long as it is in the trash, or clones or backups use its blocks.\n"
               "`dfs purge -all -dryRun` lists the trash.\n");
}

int disk_report_list(struct journal_admin *a, bool as_json)
{
    struct registers all;
    uint32_t listed;
    int rc = journal_admin_list(a, &all.v, &listed);

    if (rc != 0)
        return rc;
    all.count = 0;
    for (uint32_t i = 0; i < listed; i++)
        if (all.v[i].kind == JOURNAL_KIND_DISK)
            all.v[all.count++] = all.v[i];
    qsort(all.v, all.count, sizeof *all.v, compare_names);
    if (as_json)
        list_as_json(&all);
    else
        list_as_text(&all);
    free(all.v);
    return rc;
}

/* ---- dfs nbd info ---- */

enum pin_use { PIN_SNAPSHOT, PIN_CLONE, PIN_BACKUP, PIN_UNDO, PIN_USES };

/* Returns what the pin is for, and the name under which a user knows that. */
static enum pin_use describe_pin(const struct registers *all, const struct journal_pin *pin, struct label *name)
{
    uint64_t clone_id;

    if (clone_pin_parse(pin->name, &clone_id)) {
        *name = label_of_id(all, clone_id, "unfinished");
        return PIN_CLONE;
    }
    memcpy(name->text, pin->name, sizeof name->text);
    return pin_is_snapshot(pin->name) ? PIN_SNAPSHOT : journal_pin_is_undo(pin->name) ? PIN_UNDO : PIN_BACKUP;
}

static void info_as_json(const struct root_read *disk, const struct registers *all)
{
    static const char *const keys[PIN_USES] = {"Snapshots", "Clones", "Backups", "Trash"};
    const struct journal_pins *pins = &disk->root.pins;
    struct jsonw w;

    jsonw_init(&w, true);
    jsonw_object(&w);
    put_register(&w, &disk->reg, disk->root.collection);
    jsonw_put_u64(&w, "LeaseLeftMs", disk->lease_left_ms);
    jsonw_put_u64(&w, "Clients", disk->report.clients);
    jsonw_put_str(&w, "Writer", disk->report.writer);
    jsonw_put_str(&w, "SecondWriter", disk->report.second_writer);
    jsonw_put_bool(&w, "AdmitsSuccessor", disk->report.admits_successor);
    jsonw_put_str(&w, "Waiting", disk->report.waiting);
    jsonw_put_u64(&w, "WaitingMs", disk->report.waiting_ms);
    jsonw_put_str(&w, "Replication", disk->root.replication);
    jsonw_put_str(&w, "SnapshotPlan", plan_format(plan_table_find(&disk->root.plans, 0)).text);
    jsonw_put_str(&w, "Parent", disk->root.parent_id != 0 ? label_of_id(all, disk->root.parent_id, "missing").text : "");
    for (enum pin_use use = 0; use < PIN_USES; use++) {
        jsonw_put_array(&w, keys[use]);
        for (uint32_t i = 0; i < pins->count; i++) {
            struct label name;

            if (describe_pin(all, &pins->v[i], &name) != use)
                continue;
            jsonw_object(&w);
            jsonw_put_str(&w, "Name", name.text);
            jsonw_put_u64(&w, "Created", pins->v[i].created_s);
            jsonw_put_u64(&w, "SizeBytes", pins->v[i].size_bytes);
            jsonw_put_u64(&w, "LiveBytes", pins->v[i].live_bytes);
            jsonw_object_end(&w);
        }
        jsonw_array_end(&w);
    }
    jsonw_object_end(&w);
    json_print(&w);
}

static void print_writers(const struct journal_report *report)
{
    if (report->writer[0] != '\0')
        printf("writer:       %s\n", report->writer);
    if (report->admits_successor)
        printf("migration:    the next other client of this gateway that writes takes the disk\n");
    if (report->second_writer[0] != '\0')
        printf("conflict:     %s\n", report->second_writer);
}

static void print_holder(const struct root_read *disk)
{
    if (disk->reg.holder == 0) {
        printf("holder:       none\n");
    } else if (disk->lease_left_ms == 0) {
        printf("holder:       %s, whose lease has ended; any gateway can take the disk\n", disk->reg.address);
    } else {
        printf("holder:       %s, with %s; its lease has %s left\n", disk->reg.address,
               phrase_count(disk->report.clients, "connection", "connections").text, phrase_span(disk->lease_left_ms / 1000).text);
        if (disk->report.waiting[0] != '\0')
            printf("waiting:      for %s: %s\n", phrase_span(disk->report.waiting_ms / 1000).text, disk->report.waiting);
        print_writers(&disk->report);
    }
}

/* The live bytes of a clone include its parent's, so the difference is only a lower bound. */
static void print_dead(const struct root_read *disk)
{
    const struct journal_usage *usage = &disk->reg.usage;
    uint64_t dead_bytes = usage->stored_bytes - min_u64(usage->stored_bytes, usage->live_bytes);

    printf("dead:         %s%s of the stored bytes, which cleaning frees", disk->root.parent_id != 0 ? "at least " : "",
           phrase_bytes(dead_bytes).text);
    printf("%s\n", disk->root.pins.count != 0 ? " once what is listed below has been removed or replaced" : "");
}

static void info_as_text(const struct root_read *disk, const struct registers *all)
{
    static const char *const headings[PIN_USES] = {"snapshot:", "clone:", "backup:", "trash:"};
    const struct journal_usage *usage = &disk->reg.usage;
    const struct journal_pins *pins = &disk->root.pins;

    printf("name:         %s\nid:           %016" PRIx64 "\n", disk->reg.name, disk->reg.id);
    printf("size:         %s (%" PRIu64 " bytes)\n", phrase_bytes(usage->size_bytes).text, usage->size_bytes);
    printf("limit:        %s\n", limit_describe(disk->reg.limit).text);
    printf("replication:  %s, unless a collection's policy overrides it\n",
           disk->root.replication[0] != '\0' ? disk->root.replication : "the masters' default");
    printf("collection:   %s\n", disk->root.collection[0] != '\0' ? disk->root.collection : disk->collections.data);
    if (disk->root.parent_id != 0)
        printf("parent:       %s\n", label_of_id(all, disk->root.parent_id, "missing").text);
    print_holder(disk);
    print_attachment(&disk->reg.attachment, "attachment:  ");
    printf("live:         %s that clients can read\n", phrase_bytes(usage->live_bytes).text);
    printf("stored:       %s per replica for the current state%s\n", phrase_bytes(usage->stored_bytes).text,
           disk->root.parent_id != 0 ? ", without the blocks of the parent" : "");
    printf("pinned:       %s per replica that only snapshots, clones, backups and the trash keep\n",
           phrase_bytes(usage->pinned_bytes).text);
    print_dead(disk);
    if (disk->root.plans.summary.count != 0)
        printf("plan:         %s\n", disk->root.plans.summary.first);
    for (enum pin_use use = 0; use < PIN_USES; use++) {
        for (uint32_t i = 0; i < pins->count; i++) {
            struct label name;

            if (describe_pin(all, &pins->v[i], &name) == use)
                printf("%-13s %s, created %s, %s live\n", headings[use], name.text, phrase_time(pins->v[i].created_s).text,
                       phrase_bytes(pins->v[i].live_bytes).text);
        }
    }
    if (pins->count != 0)
        printf("\nA trim does not free the blocks that a snapshot, clone or backup keeps.\n"
               "They count as pinned until that is removed.\n");
}

int disk_report_info(struct journal_admin *a, const struct root_read *disk, bool as_json)
{
    struct registers all;
    int rc = journal_admin_list(a, &all.v, &all.count);

    if (rc != 0)
        return rc;
    if (as_json)
        info_as_json(disk, &all);
    else
        info_as_text(disk, &all);
    free(all.v);
    return rc;
}
