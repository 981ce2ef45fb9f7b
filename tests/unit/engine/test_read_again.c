/* Data that was corrupted on disk while it was not in the page cache is never served, whoever read the pages back in and however
 * often it is requested. Records that were written or read before are the ones at risk, because they have block sums, and
 * are not read through before their first piece. */
#include <errno.h>
#include <fcntl.h>
#include <sys/uio.h>
#include <unistd.h>

#include "needle/check.h"
#include "needle/crc.h"
#include "net/sys/rand.h"
#include "tests/unit/engine/unit.h"
#include "volume/engine/core/disk_location.h"
#include "volume/engine/core/hot_windows.h"
#include "volume/engine/core/volume.h"
#include "volume/engine/records/gen_read.h"

#define DATA_MAX (20u << 20)
#define PAGE 4096u
#define ROUNDS 4

static int setup(void **state)
{
    struct fixture *f = fixture_new("again", DATA_MAX);

    f->o.write_cache = WRITE_CACHE_ON; /* or else first reads would bypass the pages */
    fixture_open(f, 2);
    *state = f;
    return 0;
}

static void put(struct fixture *f, uint64_t key, size_t n)
{
    assert_int_equal(engine_put(&f->e, fid_of(key), f->data + key, n), 0);
}

static int check(struct fixture *f, uint64_t key, size_t n)
{
    return engine_check(&f->e, fid_of(key), f->data + key, n);
}

static struct volume_gen *gen_of(struct fixture *f)
{
    struct volume *v = store_get(f->e.store, VOLUME);
    struct volume_gen *g = volume_gen_ref(v);

    volume_unref(v);
    return g;
}

static uint64_t place_of(struct fixture *f, uint64_t key)
{
    struct volume_gen *g = gen_of(f);
    struct needle_value value;

    assert_int_equal(needle_map_get(g->map, key, &value), 0);
    volume_gen_unref(g);
    return needle_offset_bytes(value.offset);
}

static bool is_known(struct fixture *f, uint64_t key)
{
    uint64_t pos = place_of(f, key);
    struct volume_gen *g = gen_of(f);
    struct block_sums *sums = file_sums_get(&g->sums, pos);
    bool known = sums != NULL;

    block_sums_unref(sums);
    volume_gen_unref(g);
    return known;
}

static bool is_resident(struct fixture *f, uint64_t pos, uint64_t n)
{
    struct volume_gen *g = gen_of(f);
    bool there = disk_resident(g->residency, pos, n);

    volume_gen_unref(g);
    return there;
}

static int open_dat(const struct fixture *f)
{
    char *path = tmpdir_path(f->dir, "3.dat");
    int fd = open(path, O_RDWR);

    assert_true(fd >= 0);
    free(path);
    return fd;
}

/* The kernel drops no mapped page on request, and a mapped piece passes no hook for reads.  A sweep spares what was just used. */
static void unmap_windows(void)
{
    hot_windows_sweep();
    hot_windows_sweep();
}

/* On the disk only: no page of the file is in memory afterwards. */
static void flip_on_disk(struct fixture *f, uint64_t pos)
{
    int fd = open_dat(f);
    char byte;

    assert_int_equal(pread(fd, &byte, 1, (off_t)pos), 1);
    byte ^= 0x10;
    assert_int_equal(pwrite(fd, &byte, 1, (off_t)pos), 1);
    assert_int_equal(fsync(fd), 0);
    unmap_windows();
    assert_int_equal(posix_fadvise(fd, 0, 0, POSIX_FADV_DONTNEED), 0);
    close(fd);
}

/* Somebody else reads [from, to), and exactly these pages. */
static void read_outside(const struct fixture *f, uint64_t from, uint64_t to)
{
    int fd = open_dat(f);
    char buf[PAGE];

    assert_int_equal(posix_fadvise(fd, 0, 0, POSIX_FADV_RANDOM), 0);
    for (uint64_t at = from - from % PAGE; at < to; at += PAGE)
        assert_true(pread(fd, buf, sizeof buf, (off_t)at) > 0);
    close(fd);
}

/* On tmpfs, for one, they never do. */
static void skip_where_pages_stay(struct fixture *f)
{
    put(f, 99, 300000);
    flip_on_disk(f, place_of(f, 99) + 1000);
    flip_on_disk(f, place_of(f, 99) + 1000);
    if (is_resident(f, place_of(f, 99), 300000))
        skip();
}

/* ---- all of it was away ---- */

static void asked_again_it_is_still_damaged(void **state)
{
    static const size_t sizes[] = {1000, 300000, 5u << 20, 18000000};
    struct fixture *f = *state;

    skip_where_pages_stay(f);
    for (size_t i = 0; i < ARRAY_LEN(sizes); i++)
        put(f, i + 1, sizes[i]);
    for (int read_before = 0; read_before < 2; read_before++)
        for (size_t i = 0; i < ARRAY_LEN(sizes); i++) {
            uint64_t at = place_of(f, i + 1) + 24 + sizes[i] / 2;
            if (read_before)
                assert_int_equal(check(f, i + 1, sizes[i]), 0);
            flip_on_disk(f, at);
            for (int round = 0; round < ROUNDS; round++)
                assert_int_equal(check(f, i + 1, sizes[i]), DFS_ECORRUPT);
            assert_false(is_known(f, i + 1));
            flip_on_disk(f, at);
            assert_int_equal(check(f, i + 1, sizes[i]), 0);
        }
}

/* ---- one page was ---- */

/* What brings the page back, none of which looks at the data in it. */
static void by_get(struct fixture *)
{
}

static void by_head(struct fixture *f)
{
    struct engine_op op = {.kind = ENGINE_GET, .fid = fid_of(2), .read.meta_only = true};

    engine_start(&f->e, 0, &op);
    assert_int_equal(engine_wait(&op), 0);
    engine_release(&op);
}

static void by_rejected_write(struct fixture *f)
{
    struct fid wrong = {VOLUME, COOKIE ^ 1, 2};

    assert_int_equal(engine_put(&f->e, wrong, "x", 1), DFS_ECOOKIE);
}

static void by_rejected_delete(struct fixture *f)
{
    struct fid wrong = {VOLUME, COOKIE ^ 1, 2};

    assert_int_equal(engine_delete(&f->e, wrong), DFS_ECOOKIE);
}

static void by_neighbour_before(struct fixture *f)
{
    assert_int_equal(check(f, 1, 100), 0);
}

static void by_next_neighbour(struct fixture *f)
{
    assert_int_equal(check(f, 3, 100), 0);
}

static void see_what_brings_it_back(struct fixture *f)
{
    static void (*const by[])(struct fixture *
                              f) = {by_get, by_head, by_rejected_write, by_rejected_delete, by_neighbour_before, by_next_neighbour};
    const size_t n = 1500000;
    uint64_t first, last, end;

    skip_where_pages_stay(f);
    put(f, 1, 100);
    put(f, 2, n);
    put(f, 3, 100);
    first = place_of(f, 2);
    last = first + 20 + n - 1; /* its last bytes of data */
    end = place_of(f, 3) + 100;
    for (size_t i = 0; i < ARRAY_LEN(by); i++)
        for (int which = 0; which < 2; which++) {
            uint64_t at = which == 0 ? first + 24 : last, page = at - at % PAGE;
            assert_int_equal(check(f, 2, n), 0);
            assert_true(is_known(f, 2));
            flip_on_disk(f, at);
            read_outside(f, 0, page);
            read_outside(f, page + PAGE, end);
            assert_false(is_resident(f, at, 1));
            by[i](f);
            for (int round = 0; round < ROUNDS; round++)
                assert_int_equal(check(f, 2, n), DFS_ECORRUPT);
            flip_on_disk(f, at);
        }
}

static void a_page_that_was_away_is_not_believed(void **state)
{
    see_what_brings_it_back(*state);
}

static struct disk_ops hooked;

static void reopen(struct fixture *f, const struct disk_ops *ops)
{
    engine_close(&f->e);
    disk_set_ops(ops);
    engine_open(&f->e, &f->o, 2);
}

/* A disk that is faster than the kernel looks: what is read without waiting is there though it was not in memory. */
static ssize_t read_at_once(int fd, const struct iovec *iov, int count, off_t pos, int flags)
{
    return fault_ops()->preadv2(fd, iov, count, pos, flags & ~RWF_NOWAIT);
}

static void nor_is_it_where_the_disk_is_fast(void **state)
{
    struct fixture *f = *state;

    hooked = *fault_ops();
    hooked.preadv2 = read_at_once;
    reopen(f, &hooked);
    see_what_brings_it_back(f);
    reopen(f, fault_ops());
}

/* ---- a part of the page was written ---- */

static void by_append(struct fixture *f)
{
    put(f, 7, 100);
}

/* Truncates the zeros after the data. */
static void by_mark(struct fixture *f)
{
    assert_int_equal(store_mark(f->e.store, VOLUME, VOLUME_MARK_READONLY, false), 0);
    assert_int_equal(store_mark(f->e.store, VOLUME, VOLUME_MARK_NONE, false), 0);
}

static void by_new_placement(struct fixture *f)
{
    assert_int_equal(store_configure(f->e.store, VOLUME, (struct replica_placement){0}), 0);
}

/* A length with which the next record's data end soon after a page begins. */
static size_t to_end_in_a_page(struct fixture *f)
{
    struct volume *v = store_get(f->e.store, VOLUME);
    uint64_t pos = atomic_load(&v->dat_bytes);

    volume_unref(v);
    return 400 * PAGE - (size_t)((pos + 20) % PAGE) + 1000;
}

/* The kernel reads the rest of such a page, and there are bytes of a large record. */
static void a_page_that_was_written_to_is_not_believed(void **state)
{
    static void (*const by[])(struct fixture *f) = {by_append, by_mark, by_new_placement};
    struct fixture *f = *state;

    skip_where_pages_stay(f);
    for (uint64_t i = 0; i < ARRAY_LEN(by); i++) {
        uint64_t key = by[i] == by_new_placement ? 99 : 20 + i, at, end;
        size_t n = key == 99 ? 300000 : to_end_in_a_page(f);

        if (key != 99) {
            put(f, key, n);
            put(f, 8, 50 + i); /* with zeros after it */
        }
        assert_int_equal(check(f, key, n), 0);
        assert_true(is_known(f, key));
        at = place_of(f, key) + (key == 99 ? 24 : 20 + n - 1);
        end = key == 99 ? place_of(f, 99) + n : place_of(f, 8) + 50;
        flip_on_disk(f, at);
        read_outside(f, 0, at - at % PAGE);
        read_outside(f, at - at % PAGE + PAGE, end);
        assert_false(is_resident(f, at, 1));
        by[i](f);
        for (int round = 0; round < ROUNDS; round++)
            assert_int_equal(check(f, key, n), DFS_ECORRUPT);
        flip_on_disk(f, at);
    }
}

/* ---- while it is sent ---- */

/* One read, a piece at a time: begun by the first step. */
struct stepped {
    struct loop_msg msg;
    struct needle_read r;
    struct engine *e;
    char *out;
    size_t at, n;
    struct fixture *changes; /* between the begin and the first piece, in one step of the loop; NULL: it does not */
    uint64_t changes_at;
    bool begun;
    int rc;
    sem_t done;
};

static void take_piece(struct needle_read *r, int rc)
{
    struct stepped *s = CONTAINER_OF(r, struct stepped, r);
    struct http_piece piece;

    if (rc == 0)
        rc = needle_read_piece(r, s->at, s->n - s->at, &piece);
    if (rc == DFS_EAGAIN)
        return;
    if (rc == 0) {
        memcpy(s->out + s->at, piece.mem.p, piece.mem.n);
        s->at += piece.mem.n;
    }
    if (rc != 0 || s->at == s->n)
        needle_read_release(r);
    s->rc = rc;
    sem_post(&s->done);
}

static void on_step(struct loop_msg *msg)
{
    struct stepped *s = CONTAINER_OF(msg, struct stepped, msg);
    int rc = 0;

    if (!s->begun) {
        s->begun = true;
        s->r.store = s->e->store;
        s->r.loop = s->e->loops[0];
        s->r.done = take_piece;
        rc = needle_read_start(&s->r);
        if (rc == 0 && s->changes != NULL)
            flip_on_disk(s->changes, s->changes_at);
    }
    if (rc != DFS_EAGAIN)
        take_piece(&s->r, rc);
}

static int step(struct stepped *s)
{
    sem_init(&s->done, 0, 0);
    s->msg.run = on_step;
    loop_post(s->e->loops[0], &s->msg);
    while (sem_wait(&s->done) != 0)
        ;
    sem_destroy(&s->done);
    return s->rc;
}

/* Takes the rest of file 1: it ends as corrupt, and all that came before was right.  Frees s->out. */
static void rest_is_rejected(const struct fixture *f, struct stepped *s)
{
    while (s->rc == 0 && s->at < s->n)
        (void)step(s);
    assert_int_equal(s->rc, DFS_ECORRUPT);
    assert_memory_equal(s->out, f->data + 1, s->at);
    free(s->out);
}

/* Its pages leave memory, change on the disk, and are brought back by another read, while the client has only the first piece. */
static void what_changes_on_the_way_is_not_sent(void **state)
{
    const size_t n = 3000000;
    struct fixture *f = *state;

    skip_where_pages_stay(f);
    put(f, 1, n);
    for (int checked = 0; checked < 2; checked++) { /* known from before, or read through by this very read */
        struct stepped s = {.e = &f->e, .r.fid = fid_of(1), .out = malloc(n), .n = n};
        uint64_t at = place_of(f, 1) + 20 + n - 1000;

        if (checked) {
            int fd = open_dat(f);
            assert_int_equal(posix_fadvise(fd, 0, 0, POSIX_FADV_DONTNEED), 0);
            close(fd);
        }
        assert_int_equal(step(&s), 0);
        flip_on_disk(f, at);
        assert_int_equal(check(f, 1, n), DFS_ECORRUPT);
        rest_is_rejected(f, &s);
        flip_on_disk(f, at);
        assert_int_equal(check(f, 1, n), 0);
    }
}

/* All was in memory when the read began, a moment ago. */
static void nor_what_changes_before_the_first_piece(void **state)
{
    const size_t n = 1000000;
    struct fixture *f = *state;
    struct stepped s = {.e = &f->e, .r.fid = fid_of(1), .n = n, .changes = f};

    skip_where_pages_stay(f);
    s.out = malloc(n);
    put(f, 1, n);
    assert_int_equal(check(f, 1, n), 0);
    assert_true(is_known(f, 1));
    s.changes_at = place_of(f, 1) + 20 + 1000;
    assert_int_equal(step(&s), DFS_ECORRUPT);
    assert_int_equal(s.at, 0);
    free(s.out);
}

/* The cache drops its sums while it is being sent. */
static void nor_what_changes_after_its_sums_have_left_the_cache(void **state)
{
    const size_t n = 3000000;
    struct fixture *f = *state;
    struct stepped s = {.e = &f->e, .r.fid = fid_of(1), .n = n};
    struct volume_gen *g;
    uint64_t at;

    skip_where_pages_stay(f);
    put(f, 1, n);
    at = place_of(f, 1) + 20 + n - 1000;
    flip_on_disk(f, at);
    flip_on_disk(f, at); /* as it was */
    g = gen_of(f);
    s.out = malloc(n);
    assert_int_equal(step(&s), 0);
    file_sums_release(&g->sums);
    volume_gen_unref(g);
    assert_false(is_known(f, 1));
    flip_on_disk(f, at);
    assert_int_equal(check(f, 1, n), DFS_ECORRUPT);
    rest_is_rejected(f, &s);
}

static struct fixture *rig;
static _Atomic uint64_t back_at; /* 0: nothing happens */

/* All pages go, a byte changes, and another read brings them back. */
static void go_and_come_back(void)
{
    uint64_t at = atomic_exchange(&back_at, 0);
    struct volume_gen *g;
    char *buf;

    if (at == 0)
        return;
    g = gen_of(rig);
    buf = malloc(DATA_MAX);
    flip_on_disk(rig, at);
    (void)volume_gen_read(g, buf, (size_t)(atomic_load(&g->end) - SUPERBLOCK_BYTES), SUPERBLOCK_BYTES);
    free(buf);
    volume_gen_unref(g);
}

static _Atomic uint64_t lose_after;

/* While somebody reads a piece of the data after that place. */
static ssize_t look_and_lose(int fd, const struct iovec *iov, int count, off_t pos, int flags)
{
    if ((uint64_t)pos >= atomic_load(&lose_after) && iov[0].iov_len > PAGE)
        go_and_come_back();
    return fault_ops()->preadv2(fd, iov, count, pos, flags);
}

/* A file under the hooked calls; returns the place of one of its bytes, whose page is not in memory. */
static uint64_t put_out_of_memory(struct fixture *f, size_t n)
{
    uint64_t at;

    reopen(f, &hooked);
    put(f, 1, n);
    at = place_of(f, 1) + 20 + 1000;
    flip_on_disk(f, at);
    flip_on_disk(f, at); /* as it was */
    return at;
}

/* The same behind the back of a read that has looked at those bytes, and goes on to the record's end. */
static void what_comes_back_during_a_check_is_not_known(void **state)
{
    const size_t n = 3000000;
    struct fixture *f = *state;
    uint64_t at;

    skip_where_pages_stay(f);
    rig = f;
    hooked = *fault_ops();
    hooked.preadv2 = look_and_lose;
    at = put_out_of_memory(f, n);
    atomic_store(&lose_after, place_of(f, 1) + n / 2);
    atomic_store(&back_at, at);
    (void)check(f, 1, n); /* its client may get what was still right */
    assert_int_equal(atomic_load(&back_at), 0);
    for (int round = 0; round < ROUNDS; round++)
        assert_int_equal(check(f, 1, n), DFS_ECORRUPT);
    flip_on_disk(f, at);
    assert_int_equal(check(f, 1, n), 0);
    assert_true(is_known(f, 1));
    reopen(f, fault_ops());
}

static _Atomic uint64_t goes_next;

/* The last piece of the data has been read: it happens with the next read. */
static ssize_t read_and_arm(int fd, const struct iovec *iov, int count, off_t pos, int flags)
{
    go_and_come_back();
    if ((uint64_t)pos >= atomic_load(&lose_after) && iov[0].iov_len > PAGE)
        atomic_store(&back_at, atomic_exchange(&goes_next, 0));
    return fault_ops()->preadv2(fd, iov, count, pos, flags);
}

/* Between the last byte of a check and the first piece. */
static void nor_what_comes_back_at_its_end(void **state)
{
    const size_t n = 3000000;
    struct fixture *f = *state;
    uint64_t at;

    skip_where_pages_stay(f);
    rig = f;
    hooked = *fault_ops();
    hooked.preadv2 = read_and_arm;
    at = put_out_of_memory(f, n);
    atomic_store(&lose_after, place_of(f, 1) + 20 + (n - 1) / CHUNK_BYTES * CHUNK_BYTES);
    atomic_store(&goes_next, at);
    (void)check(f, 1, n);
    assert_int_equal(atomic_load(&goes_next) | atomic_load(&back_at), 0);
    for (int round = 0; round < ROUNDS; round++)
        assert_int_equal(check(f, 1, n), DFS_ECORRUPT);
    reopen(f, fault_ops());
}

static void what_comes_back_during_a_look_is_not_sent(void **state)
{
    const size_t n = 3000000;
    struct fixture *f = *state;

    skip_where_pages_stay(f);
    rig = f;
    hooked = *fault_ops();
    hooked.preadv2 = look_and_lose;
    atomic_store(&lose_after, 0);
    reopen(f, &hooked);
    put(f, 1, n);
    for (int pieces = 0; pieces < 2; pieces++) { /* when it begins, or in the middle of it */
        struct stepped s = {.e = &f->e, .r.fid = fid_of(1), .out = malloc(n), .n = n};
        uint64_t at;

        assert_int_equal(check(f, 1, n), 0);
        assert_true(is_known(f, 1));
        for (int i = 0; i < pieces; i++)
            assert_int_equal(step(&s), 0);
        at = place_of(f, 1) + 20 + s.at + 1000; /* in the next piece */
        unmap_windows();
        atomic_store(&back_at, at);
        while (s.rc == 0 && s.at < n)
            (void)step(&s);
        assert_int_equal(atomic_load(&back_at), 0);
        assert_int_equal(s.rc, DFS_ECORRUPT);
        assert_memory_equal(s.out, f->data + 1, s.at);
        free(s.out);
        flip_on_disk(f, at);
        assert_int_equal(check(f, 1, n), 0);
    }
    reopen(f, fault_ops());
}

/* ---- many at once ---- */

#define MANY 12

static _Atomic uint64_t data_read_bytes;
static atomic_bool disk_stands;

static ssize_t count_and_stand(int fd, const struct iovec *iov, int count, off_t pos, int flags)
{
    ssize_t n;

    while (iov[0].iov_len > PAGE && atomic_load(&disk_stands))
        usleep(1000);
    n = fault_ops()->preadv2(fd, iov, count, pos, flags);
    if (n > 0 && (flags & RWF_NOWAIT) == 0) /* the pieces of each read come from the page cache */
        atomic_fetch_add(&data_read_bytes, (uint64_t)n);
    return n;
}

/* All have begun before the first has a byte of the data.  A read queued after them on each loop says when. */
static void get_together(struct fixture *f, size_t n, int rc)
{
    struct engine_op gets[MANY];

    atomic_store(&data_read_bytes, 0);
    atomic_store(&disk_stands, true);
    for (uint32_t i = 0; i < MANY; i++) {
        gets[i] = (struct engine_op){.kind = ENGINE_GET, .fid = fid_of(1)};
        engine_start(&f->e, i % 2, &gets[i]);
    }
    for (uint32_t i = 0; i < 2; i++) {
        struct engine_op behind = {.kind = ENGINE_GET, .fid = {VOLUME + 1, COOKIE, 1}};

        engine_start(&f->e, i, &behind);
        assert_int_equal(engine_wait(&behind), DFS_ENOVOLUME);
        engine_release(&behind);
    }
    atomic_store(&disk_stands, false);
    for (uint32_t i = 0; i < MANY; i++) {
        assert_int_equal(engine_wait(&gets[i]), rc);
        if (rc == 0) {
            assert_int_equal(gets[i].got_n, n);
            assert_memory_equal(gets[i].got, f->data + 1, n);
            assert_int_equal(gets[i].data_crc, crc32c(0, f->data + 1, n));
        }
        engine_release(&gets[i]);
    }
}

static void many_reads_share_one_check_and_its_failure(void **state)
{
    const size_t n = 3000000;
    struct fixture *f = *state;
    uint64_t at;

    skip_where_pages_stay(f);
    hooked = *fault_ops();
    hooked.preadv2 = count_and_stand;
    at = put_out_of_memory(f, n) + n / 2;
    read_outside(f, 0, PAGE + place_of(f, 1));
    read_outside(f, place_of(f, 1) + n, place_of(f, 1) + n + 1);
    get_together(f, n, 0);
    assert_in_range(atomic_load(&data_read_bytes), n, MANY / 2 * n);
    flip_on_disk(f, at);
    get_together(f, n, DFS_ECORRUPT);
    reopen(f, fault_ops());
}

/* ---- others who read ---- */

/* A vacuum copies what it finds damaged, and the copy is an error, too. */
static void a_vacuum_vouches_for_nothing(void **state)
{
    const size_t n = 3000000;
    struct fixture *f = *state;

    skip_where_pages_stay(f);
    put(f, 1, n);
    put(f, 2, 1000000);
    assert_int_equal(engine_delete(&f->e, fid_of(2)), 0);
    assert_int_equal(check(f, 1, n), 0);
    flip_on_disk(f, place_of(f, 1) + 20 + n / 2);
    assert_int_equal(store_vacuum_compact(f->e.store, VOLUME, 0, NULL, NULL, NULL), 0);
    assert_false(is_known(f, 1));
    for (int round = 0; round < ROUNDS; round++)
        assert_int_equal(check(f, 1, n), DFS_ECORRUPT);
    assert_int_equal(store_vacuum_commit(f->e.store, VOLUME, 0, NULL), 0);
    for (int round = 0; round < ROUNDS; round++)
        assert_int_equal(check(f, 1, n), DFS_ECORRUPT);
}

/* ---- another user's directory ---- */

/* Fails as the kernel does for a user who neither owns a file nor may write to it. */
static int all_there(void *, size_t bytes, unsigned char *vec)
{
    memset(vec, 1, (bytes + PAGE - 1) / PAGE);
    return 0;
}

static void where_nobody_tells_nothing_is_taken_for_granted(void **state)
{
    static const size_t sizes[] = {300000, 5u << 20, 18000000};
    struct fixture *f = *state;

    skip_where_pages_stay(f);
    hooked = *fault_ops();
    hooked.mincore = all_there;
    reopen(f, &hooked);
    for (size_t i = 0; i < ARRAY_LEN(sizes); i++) {
        put(f, i + 1, sizes[i]);
        assert_false(is_resident(f, place_of(f, i + 1), 1));
        assert_int_equal(check(f, i + 1, sizes[i]), 0);
        flip_on_disk(f, place_of(f, i + 1) + 20 + sizes[i] / 2);
        for (int round = 0; round < ROUNDS; round++)
            assert_int_equal(check(f, i + 1, sizes[i]), DFS_ECORRUPT);
    }
    reopen(f, fault_ops());
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(asked_again_it_is_still_damaged, setup, fixture_free),
        cmocka_unit_test_setup_teardown(a_page_that_was_away_is_not_believed, setup, fixture_free),
        cmocka_unit_test_setup_teardown(nor_is_it_where_the_disk_is_fast, setup, fixture_free),
        cmocka_unit_test_setup_teardown(a_page_that_was_written_to_is_not_believed, setup, fixture_free),
        cmocka_unit_test_setup_teardown(what_changes_on_the_way_is_not_sent, setup, fixture_free),
        cmocka_unit_test_setup_teardown(nor_what_changes_before_the_first_piece, setup, fixture_free),
        cmocka_unit_test_setup_teardown(nor_what_changes_after_its_sums_have_left_the_cache, setup, fixture_free),
        cmocka_unit_test_setup_teardown(what_comes_back_during_a_look_is_not_sent, setup, fixture_free),
        cmocka_unit_test_setup_teardown(what_comes_back_during_a_check_is_not_known, setup, fixture_free),
        cmocka_unit_test_setup_teardown(nor_what_comes_back_at_its_end, setup, fixture_free),
        cmocka_unit_test_setup_teardown(many_reads_share_one_check_and_its_failure, setup, fixture_free),
        cmocka_unit_test_setup_teardown(a_vacuum_vouches_for_nothing, setup, fixture_free),
        cmocka_unit_test_setup_teardown(where_nobody_tells_nothing_is_taken_for_granted, setup, fixture_free),
    };

    log_threshold = getenv("DFS_TEST_LOG") != NULL ? LOG_INFO : LOG_ERROR + 1;
    if (rand_init() != 0)
        return 1;
    return cmocka_run_group_tests(tests, NULL, NULL);
}
