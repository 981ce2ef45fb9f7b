/* Of several allocations at once, only as many succeed as there are slots. */
#include <pthread.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "net/sys/clock.h"
#include "net/sys/log.h"
#include "tests/support/engine.h"
#include "tests/support/tmpdir.h"
#include "volume/engine/core/store_internal.h"

#define CALLERS 4u

static struct engine engine;
static atomic_uint ids, made;

static void *allocate(void *arg)
{
    made += engine_allocate(&engine, ++ids) == 0;
    return arg;
}

static void the_last_slot_goes_to_one(void **)
{
    for (int round = 0; round < 200; round++) {
        char *dir = tmpdir_new("slot");
        struct store_options o;
        pthread_t callers[CALLERS];

        engine_options(&o, dir);
        o.max_volumes[0] = 1;
        engine_open(&engine, &o, 1);
        made = 0;
        pthread_mutex_lock(&engine.store->lock); /* they pile up behind it */
        for (uint32_t i = 0; i < CALLERS; i++)
            assert_int_equal(pthread_create(&callers[i], NULL, allocate, NULL), 0);
        clock_sleep_ms(1);
        pthread_mutex_unlock(&engine.store->lock);
        for (uint32_t i = 0; i < CALLERS; i++)
            pthread_join(callers[i], NULL);
        engine_close(&engine);
        tmpdir_free(dir);
        assert_int_equal(made, 1);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(the_last_slot_goes_to_one)};

    log_threshold = LOG_ERROR;
    return cmocka_run_group_tests(tests, NULL, NULL);
}
