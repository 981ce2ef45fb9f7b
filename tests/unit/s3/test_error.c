/* The S3 error for a call that has failed. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "gateway/s3/base/error.h"
#include "needle/err.h"
#include "net/health/placement_error.h"

static void a_timeout_names_its_cause(void **)
{
    assert_int_equal(s3_error_of_cause(DFS_ETIMEOUT, "1 " PLACEMENT_ERROR_SPACE), S3_INSUFFICIENT_STORAGE);
    assert_int_equal(s3_error_of_cause(DFS_ETIMEOUT, "1 " PLACEMENT_ERROR_SLOTS), S3_NO_FREE_SLOTS);
    assert_int_equal(s3_error_of_cause(DFS_ETIMEOUT, PLACEMENT_ERROR_SERVERS), S3_TOO_FEW_SERVERS);
    assert_int_equal(s3_error_of_cause(DFS_ETIMEOUT, "the masters do not respond"), S3_SERVICE_UNAVAILABLE);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(a_timeout_names_its_cause)};

    return cmocka_run_group_tests(tests, NULL, NULL);
}
