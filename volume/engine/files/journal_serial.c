/* Keeps the serial number of the journal directory there and in the data directories, and compares them when it is opened.
 *
 * Both kinds of file have lines of the form "UUID SERIAL CRC PATH", with the directory that was used last at the top.  The CRC-32C
 * covers the first two fields.  The numbers have a fixed width, so a new one is written in place, also on a full disk. */
#include "volume/engine/files/journal_serial.h"

#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "needle/crc.h"
#include "needle/err.h"
#include "net/clock/possible_times.h"
#include "net/cluster/uuid.h"
#include "net/sys/clock.h"
#include "net/sys/log.h"
#include "net/sys/thread.h"
#include "volume/engine/core/store_internal.h"
#include "volume/engine/files/quarantine_files.h"
#include "volume/engine/location/location_names.h"
#include "volume/engine/location_journal_dir.h"
#include "volume/engine/store_quarantine.h"

#define OWN_FILE_NAME    "dfs.serial"       /* in the journal directory */
#define COPY_FILE_NAME   "dfs.journal-dirs" /* in the data directories */
#define SET_FILES_PREFIX "dfs.sets"

#define RECORDS_MAX     JOURNAL_DIR_IDS_MAX
#define CHECKED_BYTES   (UUID_BYTES + 1u + 20u)
#define HEAD_BYTES      (CHECKED_BYTES + 1u + 8u + 1u)
#define FILE_BYTES_MAX  ((size_t)RECORDS_MAX * (HEAD_BYTES + VOLUME_PATH_MAX))
#define PAUSE_MS        100u  /* between two numbers; a rollback by less than this may go unnoticed */
#define FLUSH_MS        5000u /* after which a copy is flushed; a power failure may lose the later ones */
#define LOG_INTERVAL_MS 60000u
#define DAMAGE_GAP      (UINT64_C(1) << 40) /* more than a directory counts in its life */

struct serial_record {
    char uuid[STORE_UUID_MAX];
    uint64_t serial;
    char path[VOLUME_PATH_MAX];
};

struct serial_records {
    struct serial_record v[RECORDS_MAX];
    uint32_t count;
};

struct journal_serial {
    struct disk_location *loc;
    struct serial_records records; /* the first is that of `loc`; they belong to the thread while it runs */
    bool is_name_flushed;          /* of OWN_FILE_NAME; an earlier process may have been killed before it did that */
    uint64_t rolled_back_ms;       /* when that was found; 0: it was not */
    pthread_t thread;
    bool has_thread;
    atomic_bool is_touched;
    pthread_mutex_t lock;
    pthread_cond_t changed;
    bool is_stopping; /* under the lock */
};

/* ---- the files ---- */

struct record_file {
    struct disk_location *dir;
    const char *name;
    char text[FILE_BYTES_MAX + 1];
    size_t bytes;
    bool flushes, flushes_name;
    int rc;
};

static void format_head(const struct serial_record *r, char out[HEAD_BYTES + 1])
{
    snprintf(out, CHECKED_BYTES + 1, "%.36s %020" PRIu64, r->uuid, r->serial);
    snprintf(out + CHECKED_BYTES, HEAD_BYTES + 1 - CHECKED_BYTES, " %08" PRIx32 " ", crc32c(0, out, CHECKED_BYTES));
}

static void format_file(const struct serial_record *records, uint32_t count, struct record_file *out)
{
    char head[HEAD_BYTES + 1];

    out->bytes = 0;
    for (const struct serial_record *r = records; r < records + count; r++) {
        format_head(r, head);
        out->bytes += (size_t)snprintf(out->text + out->bytes, sizeof out->text - out->bytes, "%s%s\n", head, r->path);
    }
}

static bool parse_line(const char *line, struct serial_record *out)
{
    char head[HEAD_BYTES + 1];
    size_t bytes = strlen(line);

    if (bytes <= HEAD_BYTES || bytes - HEAD_BYTES >= sizeof out->path || !uuid_is_text(bytes_of(line, UUID_BYTES)))
        return false;
    memcpy(out->uuid, line, UUID_BYTES);
    out->uuid[UUID_BYTES] = '\0';
    out->serial = strtoull(line + UUID_BYTES + 1, NULL, 10);
    memcpy(out->path, line + HEAD_BYTES, bytes - HEAD_BYTES + 1);
    format_head(out, head);
    return memcmp(head, line, HEAD_BYTES) == 0;
}

static struct serial_record *find_record(struct serial_records *all, const char *uuid)
{
    for (struct serial_record *r = all->v; r < all->v + all->count; r++)
        if (strcmp(r->uuid, uuid) == 0)
            return r;
    return NULL;
}

/* Of two records of one directory, the one with the higher number counts. */
static void merge_record(struct serial_records *all, const struct serial_record *r)
{
    struct serial_record *known = find_record(all, r->uuid);

    if (known == NULL && all->count < RECORDS_MAX)
        all->v[all->count++] = *r;
    else if (known != NULL && r->serial > known->serial)
        *known = *r;
}

static void run_read(void *arg)
{
    struct record_file *f = arg;
    char path[VOLUME_PATH_MAX], *text = NULL;

    f->rc = disk_location_path(f->dir, f->name, path);
    if (f->rc == 0)
        f->rc = disk_read_file(path, FILE_BYTES_MAX, &text, &f->bytes);
    if (f->rc == 0) {
        memcpy(f->text, text, f->bytes);
        f->text[f->bytes] = '\0';
    }
    free(text);
}

/* Merges the intact lines of the file into `all`.  DFS_ENOTFOUND: there is no such file. */
static int read_records(struct disk_location *dir, const char *name, struct serial_records *all)
{
    static const struct disk_job job = {.run = run_read, .arg_bytes = sizeof(struct record_file)};
    struct record_file f = {.dir = dir, .name = name};
    struct serial_record r;
    char *rest = NULL;

    if (!disk_location_run(dir, &job, &f))
        return DFS_EUNAVAILABLE;
    if (f.rc != 0)
        return f.rc;
    for (const char *line = strtok_r(f.text, "\n", &rest); line != NULL; line = strtok_r(NULL, "\n", &rest))
        if (parse_line(line, &r))
            merge_record(all, &r);
    return 0;
}

static void read_copies(struct store *s, struct serial_records *out)
{
    out->count = 0;
    for (uint32_t i = 0; i < s->location_count; i++)
        if (!disk_type_is_journal(s->locations[i]->disk_type))
            (void)read_records(s->locations[i], COPY_FILE_NAME, out);
}

static int overwrite_or_replace(const char *path, const struct record_file *f)
{
    uint64_t bytes = 0;
    int fd = -1;
    int rc = disk_open(path, O_WRONLY, &fd);

    if (rc == 0)
        rc = disk_size(fd, &bytes);
    if (rc != 0 || bytes != f->bytes) {
        disk_close(&fd);
        return disk_replace_file(path, f->text, f->bytes);
    }
    rc = disk_write(fd, f->text, f->bytes, 0);
    if (rc == 0 && f->flushes)
        rc = disk_datasync(fd);
    if (rc == 0 && f->flushes_name)
        rc = disk_sync_folder(f->dir->dir);
    disk_close(&fd);
    return rc;
}

static void run_write(void *arg)
{
    static struct log_gate gate;
    struct record_file *f = arg;
    char path[VOLUME_PATH_MAX];

    f->rc = disk_location_path(f->dir, f->name, path);
    if (f->rc == 0)
        f->rc = disk_location_verify(f->dir);
    if (f->rc == 0)
        f->rc = overwrite_or_replace(path, f);
    if (f->rc != 0 && log_every(&gate, LOG_INTERVAL_MS, NULL))
        log_warning("cannot write '%s', so a rollback of -journalDir may go unnoticed: %s", path, dfs_err_text(f->rc));
}

static bool write_file(struct disk_location *dir, struct record_file *f)
{
    static const struct disk_job job = {.run = run_write, .arg_bytes = sizeof(struct record_file), .is_ordered = true};

    if (dir->read_only || disk_location_is_released(dir) || disk_location_no_write(dir) != 0)
        return false;
    f->dir = dir;
    return disk_location_run(dir, &job, f) && f->rc == 0;
}

/* ---- the thread ---- */

static bool store_own(struct journal_serial *js, uint64_t serial)
{
    struct record_file f = {.name = OWN_FILE_NAME, .flushes = true, .flushes_name = !js->is_name_flushed};
    struct serial_record next = js->records.v[0];

    next.serial = serial;
    format_file(&next, 1, &f);
    if (!write_file(js->loc, &f))
        return false;
    js->is_name_flushed = true;
    js->records.v[0].serial = serial;
    return true;
}

/* A copy that is not flushed goes to one data directory only. */
static void store_copies(struct journal_serial *js, bool flushes)
{
    struct store *s = js->loc->store;
    struct record_file f = {.name = COPY_FILE_NAME, .flushes = flushes};

    format_file(js->records.v, js->records.count, &f);
    for (uint32_t i = 0; i < s->location_count; i++)
        if (!disk_type_is_journal(s->locations[i]->disk_type) && write_file(s->locations[i], &f) && !flushes)
            return;
}

/* Waits until that time, or for ever if it is 0.  Returns false if the thread is to end. */
static bool wait_until(struct journal_serial *js, uint64_t until_ms, bool ends_on_touch)
{
    pthread_mutex_lock(&js->lock);
    while (!js->is_stopping && !(ends_on_touch && js->is_touched)) {
        uint64_t now_ms = clock_mono_ms();

        if (until_ms == 0) {
            pthread_cond_wait(&js->changed, &js->lock);
        } else if (now_ms < until_ms) {
            struct timespec deadline = thread_deadline(until_ms - now_ms);

            (void)thread_wait(&js->changed, &js->lock, &deadline);
        } else {
            break;
        }
    }
    bool goes_on = !js->is_stopping;

    pthread_mutex_unlock(&js->lock);
    return goes_on;
}

static bool advance_if_touched(struct journal_serial *js)
{
    return atomic_exchange(&js->is_touched, false) && store_own(js, js->records.v[0].serial + 1);
}

static void *serial_main(void *arg)
{
    struct journal_serial *js = arg;
    uint64_t flush_ms = 0; /* 0: the copies are flushed */

    pthread_setname_np(pthread_self(), "journal-serial");
    if (store_own(js, js->records.v[0].serial))
        store_copies(js, true);
    while (wait_until(js, flush_ms, true)) {
        if (advance_if_touched(js)) {
            store_copies(js, false);
            if (flush_ms == 0)
                flush_ms = clock_mono_ms() + FLUSH_MS;
        }
        if (flush_ms != 0 && clock_mono_ms() >= flush_ms) {
            store_copies(js, true);
            flush_ms = 0;
        }
        (void)wait_until(js, clock_mono_ms() + PAUSE_MS, false);
    }
    if (advance_if_touched(js) || flush_ms != 0)
        store_copies(js, true);
    return NULL;
}

int journal_serial_start(struct journal_serial *js)
{
    if (js == NULL)
        return 0;
    int rc = thread_start(&js->thread, serial_main, js);

    js->has_thread = rc == 0;
    return rc;
}

void journal_serial_touch(struct journal_serial *js)
{
    if (js == NULL || atomic_exchange(&js->is_touched, true))
        return;
    pthread_mutex_lock(&js->lock);
    pthread_cond_signal(&js->changed);
    pthread_mutex_unlock(&js->lock);
}

void journal_serial_stop(struct journal_serial *js)
{
    if (js == NULL || !js->has_thread)
        return;
    pthread_mutex_lock(&js->lock);
    js->is_stopping = true;
    pthread_cond_signal(&js->changed);
    pthread_mutex_unlock(&js->lock);
    pthread_join(js->thread, NULL);
    js->has_thread = false;
}

void journal_serial_free(struct journal_serial *js)
{
    if (js == NULL)
        return;
    journal_serial_stop(js);
    pthread_cond_destroy(&js->changed);
    pthread_mutex_destroy(&js->lock);
    free(js);
}

/* ---- a directory that was rolled back ---- */

/* A missing file counts as number 0, because the directory may come from a snapshot that is older than the file.  A damaged one is
 * no evidence of a rollback.  Its new number must also exceed the copies in data directories that are missing now. */
static uint64_t read_own_serial(struct disk_location *loc, uint64_t expected)
{
    struct serial_records own = {.count = 0};

    if (read_records(loc, OWN_FILE_NAME, &own) == DFS_ENOTFOUND)
        return 0;
    const struct serial_record *r = find_record(&own, loc->uuid);

    return r != NULL ? r->serial : expected + DAMAGE_GAP;
}

/* Only the journals' volumes belong here.  Those of a former data directory stay, because a quarantine ends with their removal. */
static bool is_file_of_log_volume(struct store *s, const char *name)
{
    char text[COLLECTION_NAME_MAX + 1];
    struct bytes suffix, collection;
    uint32_t id;

    if (volume_name_id(bytes_str(name), &suffix) == 0 ||
        volume_base_parse(bytes_of(name, (size_t)(suffix.p - name)), &collection, &id) != 0)
        return false;
    snprintf(text, sizeof text, "%.*s", (int)collection.n, collection.n != 0 ? collection.p : "");
    return !store_knows_gateway_collections(s) || store_collection_role(s, text) == COLLECTION_JOURNAL_LOG;
}

struct emptying {
    struct disk_location *loc;
    uint64_t second;
};

static int withdraw_file(const char *name, void *arg)
{
    const struct emptying *e = arg;
    char path[VOLUME_PATH_MAX];

    if (is_file_of_log_volume(e->loc->store, name))
        return disk_location_quarantine_file(e->loc, name, e->second);
    if (strncmp(name, SET_FILES_PREFIX, strlen(SET_FILES_PREFIX)) != 0)
        return 0;
    int rc = disk_location_path(e->loc, name, path);

    return rc != 0 ? rc : disk_unlink(path);
}

/* The id changes last, so that the next start continues after a crash. */
static int empty_directory(struct disk_location *loc)
{
    struct emptying e = {loc, clock_latest_s()};
    char path[VOLUME_PATH_MAX];

    if (loc->read_only)
        return DFS_EREADONLY;
    if (!loc->store->load_started)
        store_load_gateway_collections(loc->store);
    int rc = disk_list(loc->dir, withdraw_file, &e);

    if (rc == 0)
        rc = disk_sync_folder(loc->dir);
    if (rc == 0)
        rc = disk_location_path(loc, LOCATION_UUID_NAME, path);
    if (rc != 0)
        return rc;
    uuid_new(loc->uuid);
    return disk_replace_file(path, loc->uuid, UUID_BYTES);
}

int journal_serial_open(struct disk_location *loc)
{
    if (!disk_type_is_journal(loc->disk_type) || loc->shared->options.look_only)
        return 0;
    struct journal_serial *js = calloc(1, sizeof *js);
    struct serial_records copies;

    if (js == NULL)
        return DFS_ENOMEM;
    js->loc = loc;
    pthread_mutex_init(&js->lock, NULL);
    pthread_cond_init(&js->changed, NULL);
    loc->serial = js;
    read_copies(loc->store, &copies);

    const struct serial_record *copy = find_record(&copies, loc->uuid);
    uint64_t expected = copy != NULL ? copy->serial : 0;
    uint64_t serial = read_own_serial(loc, expected);

    if (serial < expected) {
        log_warning("-journalDir '%s' was rolled back to an earlier state (serial number %" PRIu64 " instead of %" PRIu64
                    "): quarantining its replicas, to use it like an empty directory",
                    loc->dir_as_given, serial, expected);
        int rc = empty_directory(loc);

        if (rc != 0)
            return rc;
        js->rolled_back_ms = clock_mono_ms();
    }
    struct serial_record *own = &js->records.v[js->records.count++];

    memcpy(own->uuid, loc->uuid, sizeof own->uuid);
    memcpy(own->path, loc->dir, sizeof own->path);
    own->serial = serial;
    for (uint32_t i = 0; i < copies.count; i++)
        merge_record(&js->records, &copies.v[i]);
    return 0;
}

uint64_t store_journal_dir_rolled_back_ms(struct store *s, uint32_t index)
{
    const struct journal_serial *js = s->locations[index]->serial;

    return js != NULL ? js->rolled_back_ms : 0;
}

static bool has_become_data_dir(const struct store *s, const struct serial_record *r)
{
    for (uint32_t i = 0; i < s->location_count; i++) {
        const struct disk_location *loc = s->locations[i];

        if (!disk_type_is_journal(loc->disk_type) && (strcmp(loc->uuid, r->uuid) == 0 || strcmp(loc->dir, r->path) == 0))
            return true;
    }
    return false;
}

uint32_t store_read_journal_dir_ids(struct store *s, char out[JOURNAL_DIR_IDS_MAX][STORE_UUID_MAX])
{
    struct serial_records copies;
    uint32_t count = 0;

    read_copies(s, &copies);
    for (const struct serial_record *r = copies.v; r < copies.v + copies.count; r++)
        if (!has_become_data_dir(s, r))
            memcpy(out[count++], r->uuid, STORE_UUID_MAX);
    return count;
}

void journal_serial_each_recorded(struct store *s, recorded_dir_fn *fn)
{
    struct serial_records copies;

    read_copies(s, &copies);
    for (const struct serial_record *r = copies.v; r < copies.v + copies.count; r++)
        fn(s, r->path, r->uuid);
}
