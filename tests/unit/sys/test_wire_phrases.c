/* The phrases by which SeaweedFS and earlier releases recognize errors are still those that they know. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "master/lookup/lookup.h"
#include "needle/err.h"
#include "net/health/placement_error.h"
#include "net/health/quota_error.h"
#include "net/health/s3_summary.h"
#include "net/wire_phrases.h"

static void the_phrases_are_those_of_release_0_4_0(void **)
{
    assert_string_equal(WIRE_NOT_A_FILE_ID, "not a file id");
    assert_string_equal(WIRE_HTTP_DISABLED, "runs with -disableHttp");
    assert_string_equal(WIRE_NOT_FOUND, "not found");
    assert_string_equal(WIRE_UNAVAILABLE, "unavailable");
    assert_string_equal(WIRE_TRY_AGAIN, "try again");
    assert_string_equal(WIRE_NOT_RENEWED, "the lease is not renewed");
    assert_string_equal(PLACEMENT_ERROR_SERVERS, "too few usable volume servers");
    assert_string_equal(PLACEMENT_ERROR_SLOTS, "had no free slot");
    assert_string_equal(PLACEMENT_ERROR_SPACE, "had no room");
    assert_string_equal(QUOTA_ERROR_PREFIX, "quota exceeded: ");
    assert_string_equal(S3_QUEUE_HELD, "held since the restore");
    assert_string_equal(dfs_err_text(DFS_EBUSY), "busy");
}

static void a_volume_that_may_exist_is_never_denied(void **)
{
    assert_non_null(strstr(LOOKUP_STARTING, WIRE_UNAVAILABLE));
    assert_non_null(strstr(LOOKUP_STARTING, WIRE_TRY_AGAIN));
    assert_non_null(strstr(LOOKUP_AWAY, WIRE_UNAVAILABLE));
    assert_null(strstr(LOOKUP_STARTING LOOKUP_AWAY, WIRE_NOT_FOUND));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_phrases_are_those_of_release_0_4_0),
        cmocka_unit_test(a_volume_that_may_exist_is_never_denied),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
