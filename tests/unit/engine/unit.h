/* Shared by the unit tests of the storage engine: cmocka and the headers that it needs, a directory with an engine and one
 * volume, data to write, and a disk that fails on demand. */
#ifndef DFS_TESTS_UNIT_ENGINE_UNIT_H
#define DFS_TESTS_UNIT_ENGINE_UNIT_H

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "needle/err.h"
#include "net/sys/log.h"
#include "tests/support/engine.h"
#include "tests/support/fault.h"
#include "tests/support/tmpdir.h"

#define VOLUME 3u
#define COOKIE 0x1234abcdu

struct fixture {
    char *dir;
    char *data;
    struct store_options o;
    struct engine e;
};

static inline struct fid fid_of(uint64_t key)
{
    return (struct fid){VOLUME, COOKIE, key};
}

/* Without an engine yet: its options may be changed. */
static inline struct fixture *fixture_new(const char *name, size_t data_bytes)
{
    struct fixture *f = calloc(1, sizeof *f);

    f->dir = tmpdir_new(name);
    f->data = malloc(data_bytes + 1);
    engine_fill(f->data, data_bytes, 5);
    engine_options(&f->o, f->dir);
    fault_install(NULL);
    return f;
}

static inline void fixture_open(struct fixture *f, uint32_t loops)
{
    engine_open(&f->e, &f->o, loops);
    assert_int_equal(engine_allocate(&f->e, VOLUME), 0);
}

/* The teardown of each test. */
static inline int fixture_free(void **state)
{
    struct fixture *f = *state;

    fault_clear();
    fault_release();
    engine_close(&f->e);
    fault_remove();
    tmpdir_free(f->dir);
    free(f->data);
    free(f);
    return 0;
}

#endif
