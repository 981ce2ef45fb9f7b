/* When the client is told to have been what was measured. */
#include "tests/unit/bench/unit.h"

#include "bench/load/client_size.h"

static void test_warning(void **)
{
    struct text t;

    client_warn(text_open(&t), 0.89, "try -loops");
    text_expect(&t, "");
    client_warn(text_open(&t), 0.97, "try -loops");
    text_expect(&t, "warning: the client was the bottleneck: a thread of it used 97% of its core; try -loops\n");
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_warning)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
