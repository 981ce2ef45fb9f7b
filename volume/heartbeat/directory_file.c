/* Reads and writes the copies in the directories that are in use. */
#include "volume/heartbeat/directory_file.h"

#include <limits.h>
#include <stdio.h>
#include <stdlib.h>

#include "needle/check.h"
#include "net/sys/clock.h"
#include "net/sys/disk.h"
#include "volume/engine/store.h"
#include "volume/engine/store_health.h"

#define RETRY_MS 60000u

/* Returns false if the directory is not in use. */
static bool find_copy(const struct directory_file *f, uint32_t index, char out[PATH_MAX])
{
    struct location_info dir;

    store_location_info(f->store, index, &dir);
    return !dir.offline && snprintf(out, PATH_MAX, "%s/%s", dir.dir, f->name) < PATH_MAX;
}

static void write_copies(struct work *w)
{
    struct directory_file *f = CONTAINER_OF(w, struct directory_file, work);
    char path[PATH_MAX];

    f->has_succeeded = false;
    for (uint32_t i = 0; i < store_location_count(f->store); i++)
        if (find_copy(f, i, path))
            f->has_succeeded |= store_replace_file(f->store, i, path, bytes_of(f->contents.data, f->contents.len)) == 0;
}

static void on_written(struct work *w)
{
    struct directory_file *f = CONTAINER_OF(w, struct directory_file, work);

    f->is_writing = false;
    f->is_unstored = !f->has_succeeded && f->contents.len != 0;
    f->must_write |= !f->has_succeeded;
    f->retry_ms = f->has_succeeded ? 0 : clock_mono_ms() + RETRY_MS;
}

void directory_file_init(struct directory_file *f, const char *name, struct store *store, struct work_pool *pool, struct loop *loop)
{
    *f = (struct directory_file){.name = name, .store = store, .pool = pool};
    f->work = (struct work){.loop = loop, .run = write_copies, .done = on_written};
}

void directory_file_read(struct directory_file *f, size_t bytes_max, void (*take)(void *arg, struct bytes contents), void *arg)
{
    char path[PATH_MAX];
    char *text;
    size_t n;

    for (uint32_t i = 0; i < store_location_count(f->store); i++) {
        if (!find_copy(f, i, path) || disk_read_file(path, bytes_max, &text, &n) != 0)
            continue;
        f->must_write = true;
        take(arg, bytes_of(text, n));
        free(text);
    }
}

void directory_file_update(struct directory_file *f, struct text_buffer text)
{
    if (f->is_writing || clock_mono_ms() < f->retry_ms || text.failed ||
        (!f->must_write && bytes_eq(bytes_of(text.data, text.len), bytes_of(f->contents.data, f->contents.len)))) {
        text_release(&text);
        return;
    }
    text_release(&f->contents);
    f->contents = text;
    f->must_write = false;
    f->is_writing = true;
    work_submit(f->pool, &f->work);
}

void directory_file_rewrite(struct directory_file *f)
{
    f->must_write |= f->contents.len != 0;
    f->retry_ms = 0;
}

void directory_file_release(struct directory_file *f)
{
    text_release(&f->contents);
}
