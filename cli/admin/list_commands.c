/* dfs node ls, dfs disk ls, dfs volume ls and dfs collection ls. */
#include <stdlib.h>

#include "cli/admin/list_formats.h"
#include "cli/admin/tool_run.h"
#include "needle/array.h"
#include "needle/err.h"

/* That many ids fit into a request, with the other parameters. */
#define VOLUME_IDS_MAX 250u

static const char *or_null(const char *text)
{
    return text[0] != '\0' ? text : NULL;
}

/* `node` is an address, the name that a server has given itself, or "". */
static struct admin_target filtered(const char *path, const struct tool_options *o, const char *node)
{
    struct admin_target target = admin_target(path);
    char address[ADDR_TEXT_MAX];
    struct addr parsed;

    if (addr_parse(bytes_str(node), &parsed) == 0) {
        addr_format(&parsed, address);
        node = address;
    }
    admin_target_text(&target, "node", or_null(node));
    admin_target_text(&target, "dataCenter", or_null(o->data_center));
    admin_target_text(&target, "rack", or_null(o->rack));
    admin_target_text(&target, "disk", or_null(o->disk));
    admin_target_text(&target, "state", or_null(o->state));
    return target;
}

/* ---- nodes and disks ---- */

int tool_node_ls(const struct tool_options *o, int, char **)
{
    struct admin_target target = filtered("/node/ls", o, "");
    struct list_reader r;
    int status = list_reader_open(&r, "node ls", o, &node_format);

    return status != 0 ? status : list_reader_close(&r, list_reader_fetch(&r, &target, list_reader_print, &r));
}

static void take_disk(void *reader, struct bytes entry)
{
    struct list_reader *r = reader;
    struct list_entry e;

    list_entry_split(&e, entry);
    if (list_entry_get(&e, "Path").n == 0 && r->warning[0] == '\0') {
        struct bytes server = list_value_inside(list_entry_get(&e, "Node"));

        snprintf(r->warning, sizeof r->warning,
                 "%.*s runs SeaweedFS: upgrade it to see the details of its disks",
                 BYTES_SHOWN(server, 100));
    }
    list_reader_print(r, entry);
}

int tool_disk_ls(const struct tool_options *o, int argc, char **argv)
{
    struct admin_target target = filtered("/disk/ls", o, argc > 0 ? argv[0] : "");
    struct list_reader r;
    int status = argc > 1 ? tool_usage("disk ls", "name at most one volume server")
                          : list_reader_open(&r, "disk ls", o, &disk_format);

    return status != 0 ? status : list_reader_close(&r, list_reader_fetch(&r, &target, take_disk, &r));
}

/* ---- volumes ---- */

struct volume_reader {
    struct list_reader list;
    uint32_t ids[VOLUME_IDS_MAX], id_count; /* those of the command line that have not been listed yet */
};

static int read_ids(struct volume_reader *r, struct admin_target *target, int argc, char **argv)
{
    char text[VOLUME_IDS_MAX * sizeof "4294967295,"] = "";
    size_t n = 0;

    if (argc > (int)VOLUME_IDS_MAX)
        return tool_usagef("volume ls", "name at most %u volumes", VOLUME_IDS_MAX);
    for (r->id_count = 0; r->id_count < (uint32_t)argc; r->id_count++) {
        if (tool_parse_volume_id("volume ls", argv[r->id_count], &r->ids[r->id_count]) != 0)
            return 2;
        n += (size_t)snprintf(text + n, sizeof text - n, "%s%u", n > 0 ? "," : "", r->ids[r->id_count]);
    }
    admin_target_text(target, "volumeId", or_null(text));
    return 0;
}

static void take_volume(void *reader, struct bytes entry)
{
    struct volume_reader *r = reader;
    struct list_entry e;
    uint32_t left = 0;

    if (r->id_count > 0)
        list_entry_split(&e, entry);
    for (uint32_t i = 0; i < r->id_count; i++)
        if (r->ids[i] != list_entry_number(&e, "Id"))
            r->ids[left++] = r->ids[i];
    r->id_count = left;
    list_reader_print(&r->list, entry);
}

/* Fails with the master's message if there is no such collection. */
static int check_collection(struct list_reader *r, const char *name)
{
    struct admin_target target = admin_target("/col/ls");
    json_t *response;

    admin_target_text(&target, "collection", name);
    response = admin_get(&r->admin, &target);
    if (response == NULL)
        return tool_complain(r->admin.tool, "%s", r->admin.error);
    json_decref(response);
    return 0;
}

int tool_volume_ls(const struct tool_options *o, int argc, char **argv)
{
    struct admin_target target = filtered("/vol/ls", o, o->node);
    bool is_filtered = target.has_query || o->names_collection;
    struct volume_reader r;
    int status = read_ids(&r, &target, argc, argv);

    if (status == 0)
        status = list_reader_open(&r.list, "volume ls", o, &volume_format);
    if (status != 0)
        return status;
    admin_target_text(&target, "collection", o->names_collection ? o->collection : NULL);
    status = list_reader_fetch(&r.list, &target, take_volume, &r);
    if (status == 0 && r.list.printed == 0 && o->names_collection)
        status = check_collection(&r.list, o->collection);
    status = list_reader_close(&r.list, status);
    if (status == 0 && r.id_count > 0 && !is_filtered)
        return tool_complain("volume ls", "volume %u %s", r.ids[0], r.list.warning[0] == '\0' ? "does not exist" : "is not known");
    return status;
}

/* ---- collections ---- */

/* The master sends them in no useful order.  There are at most as many as it has layouts and policies. */
struct sorted_collections {
    enum collection_order order;
    struct sorted_collection {
        double amount;
        char *text; /* the entry */
        size_t length;
        struct bytes name; /* inside `text` */
    } *all;
    uint32_t count, cap;
    bool failed;
};

static double amount_of(const struct list_entry *e, enum collection_order order)
{
    struct list_entry policy;

    switch (order) {
    case ORDER_SIZE:
        return (double)list_entry_number(e, "Bytes");
    case ORDER_STORED:
        return (double)list_entry_number(e, "StoredBytes");
    case ORDER_FILES:
        return (double)list_entry_number(e, "Files");
    case ORDER_VOLUMES:
        return (double)list_entry_number(e, "Volumes");
    case ORDER_QUOTA:
        list_entry_split(&policy, list_entry_get(e, "Policy"));
        if (list_entry_number(&policy, "QuotaBytes") == 0)
            return -1;
        return (double)list_entry_number(&policy, "UsedBytes") / (double)list_entry_number(&policy, "QuotaBytes");
    case ORDER_NAME:
        break;
    }
    return 0;
}

static void keep_collection(void *collections, struct bytes entry)
{
    struct sorted_collections *s = collections;
    struct sorted_collection *c;
    struct list_entry e;

    s->failed = s->failed || !ARRAY_RESERVE(s->all, s->cap, s->count + 1);
    if (s->failed)
        return;
    c = &s->all[s->count];
    c->text = malloc(entry.n);
    s->failed = c->text == NULL;
    if (s->failed)
        return;
    c->length = entry.n;
    list_entry_split(&e, bytes_of(memcpy(c->text, entry.p, entry.n), entry.n));
    c->amount = amount_of(&e, s->order);
    c->name = list_value_inside(list_entry_get(&e, "Collection"));
    s->count++;
}

/* The greatest amount comes first, and equal ones are ordered by name. */
static int compare_collections(const void *left, const void *right)
{
    const struct sorted_collection *a = left, *b = right;
    size_t shared = min_u64(a->name.n, b->name.n);
    int order = (a->amount < b->amount) - (a->amount > b->amount);

    if (order == 0 && shared > 0)
        order = memcmp(a->name.p, b->name.p, shared);
    return order != 0 ? order : (a->name.n > b->name.n) - (a->name.n < b->name.n);
}

int tool_collection_ls(const struct tool_options *o, int argc, char **argv)
{
    struct sorted_collections s = {.order = (enum collection_order)o->sort};
    struct admin_target target = filtered("/col/ls", o, "");
    struct list_reader r;
    int status = argc > 1 ? tool_usage("collection ls", "name at most one collection")
                          : list_reader_open(&r, "collection ls", o, &collection_format);

    if (status != 0)
        return status;
    admin_target_text(&target, "collection", argc > 0 ? argv[0] : NULL);
    status = list_reader_fetch(&r, &target, keep_collection, &s);
    if (status == 0 && s.failed)
        status = tool_complain("collection ls", "%s", dfs_err_text(DFS_ENOMEM));
    if (s.count > 0)
        qsort(s.all, s.count, sizeof *s.all, compare_collections);
    for (uint32_t i = 0; i < s.count; i++) {
        if (status == 0)
            list_reader_print(&r, bytes_of(s.all[i].text, s.all[i].length));
        free(s.all[i].text);
    }
    free(s.all);
    return list_reader_close(&r, status);
}
