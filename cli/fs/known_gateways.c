/* The file has one line of addresses with commas between them, those that were heard last first.  A gateway that leaves the list
 * stays in the file until newer ones displace it, because it may only be restarting. */
#include "cli/fs/known_gateways.h"

#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>

#include "cli/fs/fs_key_file.h"
#include "needle/check.h"
#include "needle/err.h"
#include "net/client/address_file.h"
#include "net/sys/disk.h"
#include "net/sys/log.h"
#include "net/sys/work.h"
#include "net/text/ascii.h"

#define STORED_MAX  32u
/* So many of the key's gateways are asked before the stored ones.  Each that is gone delays the start by seconds. */
#define GIVEN_FIRST 3u

struct address_list {
    char text[PARTITION_GATEWAYS_MAX];
    uint32_t count;
};

struct known_gateways {
    const struct partition_key *key;
    char path[PATH_MAX];
    struct address_list given;
    bool has_said_outdated;
    struct work_pool *pool; /* NULL until the first write */
    struct work work;
    atomic_bool is_writing; /* the rest then belongs to the pool */
    struct address_list stored, running;
    bool has_said_unstored;
};

static bool list_has(const struct address_list *l, struct bytes address)
{
    struct bytes rest = bytes_str(l->text);

    for (struct bytes entry; bytes_split(&rest, ',', &entry);)
        if (bytes_eq(entry, address))
            return true;
    return false;
}

/* Appends the valid addresses that the list lacks, until it has `count_max`. */
static void list_add(struct address_list *l, struct bytes more, uint32_t count_max)
{
    struct addr parsed;

    for (struct bytes address; l->count < count_max && bytes_split(&more, ',', &address);) {
        size_t n = strlen(l->text);

        if (addr_parse(address, &parsed) != 0 || list_has(l, address) || n + address.n + 1 >= sizeof l->text)
            continue;
        snprintf(l->text + n, sizeof l->text - n, "%s%.*s", n != 0 ? "," : "", (int)address.n, address.p);
        l->count++;
    }
}

static void read_file(struct known_gateways *k)
{
    struct bytes line;
    char *text;
    size_t n;

    if (disk_read_file(k->path, PARTITION_GATEWAYS_MAX, &text, &n) != 0)
        return;
    struct bytes rest = bytes_of(text, n);

    if (bytes_split(&rest, '\n', &line))
        list_add(&k->stored, line, STORED_MAX);
    free(text);
}

int known_gateways_new(struct partition_key *key, struct known_gateways **out)
{
    struct known_gateways *k = calloc(1, sizeof *k);
    struct address_list all = {0};
    char prefix[sizeof "gateways-" + 2 * sizeof key->id];

    if (k == NULL)
        return DFS_ENOMEM;
    k->key = key;
    snprintf(prefix, sizeof prefix, "gateways-" FS_KEY_ID_FORMAT, key->id);
    address_file_path(prefix, key->gateways, k->path);
    list_add(&k->given, bytes_str(key->gateways), UINT32_MAX);
    read_file(k);
    list_add(&all, bytes_str(k->given.text), GIVEN_FIRST);
    list_add(&all, bytes_str(k->stored.text), UINT32_MAX);
    list_add(&all, bytes_str(k->given.text), UINT32_MAX);
    memcpy(key->gateways, all.text, sizeof key->gateways);
    *out = k;
    return 0;
}

/* After a failure, the next response of a gateway brings another attempt. */
static void write_file(struct work *w)
{
    struct known_gateways *k = CONTAINER_OF(w, struct known_gateways, work);
    struct address_list merged = k->running;
    char line[PARTITION_GATEWAYS_MAX + 1];

    list_add(&merged, bytes_str(k->stored.text), STORED_MAX);
    snprintf(line, sizeof line, "%s\n", merged.text);
    int rc = address_file_replace(k->path, bytes_str(line));

    if (rc == 0) {
        k->stored = merged;
        k->has_said_unstored = false;
    } else if (rc != DFS_EBUSY && !k->has_said_unstored) {
        k->has_said_unstored = true;
        log_warning("cannot store the addresses of the gateways in '%s': %s; before the next start, write `gateways = %s` into the "
                    "key file '%s', or into its source",
                    k->path, dfs_err_text(rc), k->running.text, k->key->file);
    }
    atomic_store(&k->is_writing, false);
}

void known_gateways_take(void *arg, const char *gateways, const char *source)
{
    struct known_gateways *k = arg;
    bool has_given = list_has(&k->given, bytes_str(source));
    bool has_news = false;
    struct bytes rest = bytes_str(gateways);

    if (atomic_load(&k->is_writing))
        return;
    for (struct bytes address; bytes_split(&rest, ',', &address);)
        has_given |= list_has(&k->given, address);
    k->running = (struct address_list){0};
    list_add(&k->running, bytes_str(gateways), STORED_MAX);
    rest = bytes_str(k->running.text);
    for (struct bytes address; bytes_split(&rest, ',', &address);)
        has_news |= address.n != 0 && !list_has(&k->given, address) && !list_has(&k->stored, address);
    if (!has_given && !k->has_said_outdated)
        log_warning("the key file '%s' names none of the running gateways; if they are retired, write `gateways = %s` into it, or "
                    "into its source",
                    k->key->file, k->running.text);
    k->has_said_outdated = !has_given;
    if (!has_news || (k->pool == NULL && work_pool_new("dfs-gateways", 1, &k->pool) != 0))
        return;
    k->work = (struct work){.run = write_file};
    atomic_store(&k->is_writing, true);
    work_submit(k->pool, &k->work);
}

void known_gateways_free(struct known_gateways *k)
{
    if (k == NULL)
        return;
    work_pool_free(k->pool);
    free(k);
}
