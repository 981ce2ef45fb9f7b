/* Turns the entries of the master's lists into table rows. */
#include "cli/admin/list_formats.h"

#include "needle/check.h"
#include "net/text/json_scan.h"

/* ---- cells ---- */

/* Prints the text that was collected in s, and empties s. */
static void put_collected(struct table *t, struct text_buffer *s)
{
    if (s->len > 0)
        table_name(t, bytes_of(s->data, s->len));
    else
        table_text(t, "");
    s->len = 0;
}

static void put_text(struct table *t, const struct list_entry *e, const char *name, struct text_buffer *s)
{
    list_value_append(s, list_entry_get(e, name));
    put_collected(t, s);
}

static void put_number(struct table *t, const struct list_entry *e, const char *name)
{
    struct bytes digits = list_entry_get(e, name);

    if (digits.n > 0)
        table_name(t, digits);
    else
        table_text(t, "");
}

static void put_bytes(struct table *t, const struct list_entry *e, const char *name)
{
    if (list_entry_get(e, name).n > 0)
        table_bytes(t, list_entry_number(e, name));
    else
        table_text(t, "");
}

/* Rounds down, so that 100% means that nothing is left. */
static void put_percent(struct table *t, uint64_t part, uint64_t whole)
{
    if (whole > 0)
        table_printf(t, "%llu%%", (unsigned long long)((__uint128_t)part * 100 / whole));
    else
        table_text(t, "");
}

/* Three cells: the size of a file system, its free space, and the share that is used. */
static void put_space(struct table *t, const struct list_entry *e)
{
    uint64_t total_bytes = list_entry_number(e, "TotalBytes");

    put_bytes(t, e, "TotalBytes");
    put_bytes(t, e, "FreeBytes");
    put_percent(t, total_bytes - min_u64(total_bytes, list_entry_number(e, "FreeBytes")), total_bytes);
}

static void append_comma(struct text_buffer *s)
{
    if (s->len > 0)
        text_append(s, BYTES_LIT(","));
}

static void append_strings(struct text_buffer *s, struct bytes array)
{
    for (struct bytes rest = list_value_inside(array), item; (item = json_scan_next(&rest)).n > 0;) {
        append_comma(s);
        list_value_append(s, item);
    }
}

static void put_states(struct table *t, const struct list_entry *e, struct text_buffer *s)
{
    list_value_append(s, list_entry_get(e, "State"));
    append_strings(s, list_entry_get(e, "Conditions"));
    put_collected(t, s);
}

/* The default collection has the empty name.  The name of a collection whose servers are all down may not be known. */
static void put_collection(struct table *t, const struct list_entry *e, struct text_buffer *s)
{
    struct bytes name = list_entry_get(e, "Collection");

    list_value_append(s, name);
    if (name.n > 0)
        table_name(t, bytes_of(s->data, s->len));
    else
        table_text(t, "");
    s->len = 0;
}

static bool member_is(const struct list_entry *e, const char *name, const char *text)
{
    return bytes_eq(list_value_inside(list_entry_get(e, name)), bytes_str(text));
}

/* ---- nodes ---- */

static const struct table_column node_columns[] = {
    {"NODE", TABLE_LEFT}, {"ROLE", TABLE_LEFT}, {"STATE", TABLE_LEFT}, {"VERSION", TABLE_LEFT}, {"DATACENTER", TABLE_LEFT},
    {"RACK", TABLE_LEFT}, {"DISKS", TABLE_RIGHT}, {"VOLUMES", TABLE_RIGHT}, {"STORED", TABLE_RIGHT}, {"SIZE", TABLE_RIGHT},
    {"FREE", TABLE_RIGHT}, {"USED", TABLE_RIGHT}, {"PROBLEM", TABLE_LEFT}, {"AVAILABLE", TABLE_RIGHT},
};

static void print_node(struct table *t, const struct list_entry *e, struct text_buffer *s)
{
    put_text(t, e, "Node", s);
    put_text(t, e, "Role", s);
    put_states(t, e, s);
    list_value_append(s, list_entry_get(e, member_is(e, "Program", "dfs") ? "Release" : "Program"));
    if (!member_is(e, "Commit", "")) {
        text_append(s, BYTES_LIT("+"));
        list_value_append(s, list_entry_get(e, "Commit"));
    }
    put_collected(t, s);
    put_text(t, e, "DataCenter", s);
    put_text(t, e, "Rack", s);
    put_number(t, e, "Disks");
    put_number(t, e, "Volumes");
    put_bytes(t, e, "StoredBytes");
    put_space(t, e);
    put_text(t, e, "Problem", s);
    put_bytes(t, e, "AvailableBytes");
}

const struct list_format node_format = {"Nodes", node_columns, ARRAY_LEN(node_columns), print_node};

/* ---- disks ---- */

static const struct table_column disk_columns[] = {
    {"SERVER", TABLE_LEFT}, {"DISK", TABLE_RIGHT}, {"PATH", TABLE_LEFT}, {"TYPE", TABLE_LEFT}, {"STATE", TABLE_LEFT},
    {"VOLUMES", TABLE_RIGHT}, {"SIZE", TABLE_RIGHT}, {"FREE", TABLE_RIGHT}, {"USED", TABLE_RIGHT}, {"AVAILABLE", TABLE_RIGHT},
    {"READS", TABLE_LEFT}, {"FLUSHES", TABLE_LEFT},
};

static void print_disk(struct table *t, const struct list_entry *e, struct text_buffer *s)
{
    put_text(t, e, "Node", s);
    put_number(t, e, "Disk");
    put_text(t, e, "Path", s);
    put_text(t, e, "DiskType", s);
    put_states(t, e, s);
    put_number(t, e, "Volumes");
    put_space(t, e);
    put_bytes(t, e, "AvailableBytes");
    put_text(t, e, "Reads", s);
    put_text(t, e, "Flushes", s);
}

const struct list_format disk_format = {"Disks", disk_columns, ARRAY_LEN(disk_columns), print_disk};

/* ---- volumes ---- */

static const struct table_column volume_columns[] = {
    {"ID", TABLE_RIGHT}, {"COLLECTION", TABLE_LEFT}, {"SIZE", TABLE_RIGHT}, {"FILES", TABLE_RIGHT}, {"GARBAGE", TABLE_RIGHT},
    {"REPLICATION", TABLE_LEFT}, {"TYPE", TABLE_LEFT}, {"TTL", TABLE_LEFT}, {"STATE", TABLE_LEFT}, {"REPLICAS", TABLE_LEFT},
};

/* "10.0.0.1:8080#0,10.0.0.2:8080(offline)" */
static void put_replicas(struct table *t, const struct list_entry *volume, struct text_buffer *s)
{
    struct list_entry e;

    for (struct bytes rest = list_value_inside(list_entry_get(volume, "Replicas")), item; (item = json_scan_next(&rest)).n > 0;) {
        list_entry_split(&e, item);
        append_comma(s);
        list_value_append(s, list_entry_get(&e, "Node"));
        if (list_entry_get(&e, "Disk").n > 0) {
            text_append(s, BYTES_LIT("#"));
            text_append(s, list_entry_get(&e, "Disk"));
        }
        if (!member_is(&e, "State", "ok")) {
            text_append(s, BYTES_LIT("("));
            list_value_append(s, list_entry_get(&e, "State"));
            text_append(s, BYTES_LIT(")"));
        }
    }
    put_collected(t, s);
}

static void print_volume(struct table *t, const struct list_entry *e, struct text_buffer *s)
{
    put_number(t, e, "Id");
    put_collection(t, e, s);
    put_bytes(t, e, "Bytes");
    put_number(t, e, "Files");
    put_percent(t, list_entry_number(e, "GarbageBytes"), list_entry_number(e, "Bytes"));
    put_text(t, e, list_entry_get(e, "Code").n > 0 ? "Code" : "Replication", s);
    put_text(t, e, "DiskType", s);
    put_text(t, e, "Ttl", s);
    put_states(t, e, s);
    put_replicas(t, e, s);
}

const struct list_format volume_format = {"Volumes", volume_columns, ARRAY_LEN(volume_columns), print_volume};

/* ---- collections ---- */

static const struct table_column collection_columns[] = {
    {"COLLECTION", TABLE_LEFT}, {"STATE", TABLE_LEFT}, {"OWNER", TABLE_LEFT}, {"VOLUMES", TABLE_RIGHT}, {"FILES", TABLE_RIGHT},
    {"SIZE", TABLE_RIGHT}, {"STORED", TABLE_RIGHT}, {"REPLICATION", TABLE_LEFT}, {"POLICY", TABLE_LEFT}, {"QUOTA", TABLE_RIGHT},
    {"USED", TABLE_RIGHT}, {"TO-CONVERT", TABLE_RIGHT}, {"ROOM", TABLE_RIGHT},
};

static void append_setting(struct text_buffer *s, const char *option, struct bytes value)
{
    if (value.n == 0)
        return;
    append_comma(s);
    text_printf(s, "%s=", option);
    list_value_append(s, value);
}

/* In the largest unit that keeps it exact, as `dfs collection set` takes it. */
static void append_cold_after(struct text_buffer *s, const struct list_entry *policy)
{
    static const struct {
        uint64_t seconds;
        char name;
    } units[] = {{86400, 'd'}, {3600, 'h'}, {60, 'm'}, {1, 's'}};
    uint64_t seconds = list_entry_number(policy, "ColdAfterSeconds");
    size_t i = 0;

    if (list_entry_get(policy, "ColdAfterSeconds").n == 0)
        return;
    while (seconds % units[i].seconds != 0)
        i++;
    append_comma(s);
    text_printf(s, "coldAfter=%llu%c", (unsigned long long)(seconds / units[i].seconds), units[i].name);
}

static const char *collection_owner(const struct list_entry *e)
{
    if (member_is(e, "Role", "user"))
        return "user";
    if (member_is(e, "Role", "s3"))
        return "s3";
    if (member_is(e, "Role", "fs"))
        return "fs";
    return "nbd,s3";
}

static void print_collection(struct table *t, const struct list_entry *e, struct text_buffer *s)
{
    struct list_entry policy, conversion;

    list_entry_split(&policy, list_entry_get(e, "Policy"));
    list_entry_split(&conversion, list_entry_get(e, "Conversion"));
    put_collection(t, e, s);
    put_states(t, e, s);
    table_text(t, collection_owner(e));
    put_number(t, e, "Volumes");
    put_number(t, e, "Files");
    put_bytes(t, e, "Bytes");
    put_bytes(t, e, "StoredBytes");
    append_strings(s, list_entry_get(e, "Replications"));
    put_collected(t, s);
    append_setting(s, "replication", list_entry_get(&policy, "Replication"));
    append_setting(s, "disk", list_entry_get(&policy, "Disk"));
    append_setting(s, "cold", list_entry_get(&policy, "ColdDisk"));
    append_setting(s, "ttl", list_entry_get(&policy, "Ttl"));
    append_setting(s, "code", list_entry_get(&policy, "Code"));
    append_cold_after(s, &policy);
    put_collected(t, s);
    put_bytes(t, &policy, "QuotaBytes");
    put_percent(t, list_entry_number(&policy, "UsedBytes"), list_entry_number(&policy, "QuotaBytes"));
    if (list_entry_number(&conversion, "VolumesLeft") > 0)
        put_bytes(t, &conversion, "BytesLeft");
    else
        table_text(t, "");
    put_bytes(t, e, "RoomBytes");
}

const struct list_format collection_format = {"Collections", collection_columns, ARRAY_LEN(collection_columns), print_collection};
