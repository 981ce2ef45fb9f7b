/* A process issues its certificate again after 30 days, when its clock goes back, and when the CA or its addresses change. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "net/sys/clock.h"
#include "net/sys/rand.h"
#include "net/tls/cluster_ca.h"
#include "net/tls/context.h"
#include "net/tls/setup.h"

#define DAY_S ((uint64_t)86400)

static uint64_t now_s = 1700000000u;

static uint64_t wall_ns(void *)
{
    return now_s * 1000000000u;
}

/* Of the current certificate, which must be valid now and for two more months. */
static uint64_t serial_number(void)
{
    struct tls_context *c = cluster_ca_context(-1);
    uint64_t serial = 0;

    assert_non_null(c);
    X509 *cert = SSL_CTX_get0_certificate(c->ssl);
    assert_int_equal(ASN1_TIME_cmp_time_t(X509_get0_notBefore(cert), (time_t)now_s), -1);
    assert_int_equal(ASN1_TIME_cmp_time_t(X509_get0_notAfter(cert), (time_t)(now_s + 60 * DAY_S)), 1);
    assert_int_equal(X509_get_extended_key_usage(cert), XKU_SSL_SERVER);
    ASN1_INTEGER_get_uint64(&serial, X509_get0_serialNumber(cert));
    tls_context_put(c);
    return serial;
}

static void use_new_ca(void)
{
    uint8_t pem[CLUSTER_CA_BYTES_MAX];

    cluster_ca_use(bytes_of(pem, cluster_ca_create(pem)));
}

static void test_renewal(void **)
{
    use_new_ca();
    uint64_t serial = serial_number();
    now_s += 30 * DAY_S - 1;
    assert_int_equal(serial_number(), serial);
    now_s++;
    assert_int_not_equal(serial_number(), serial);
    now_s -= 3650 * DAY_S;
    serial = serial_number();
    use_new_ca();
    assert_int_not_equal(serial_number(), serial);
}

static void test_further_address(void **)
{
    static char bind[] = "192.0.2.1";

    cluster_ca_set_names("localhost", bind, "");
    use_new_ca();
    uint64_t serial = serial_number();
    now_s++;
    assert_int_equal(serial_number(), serial);
    bind[strlen(bind) - 1] = '2';
    now_s++;
    assert_int_not_equal(serial_number(), serial);
}

static void test_without_a_usable_ca(void **)
{
    cluster_ca_use(BYTES_LIT("no PEM"));
    assert_null(cluster_ca_context(-1));
    cluster_ca_use(BYTES_LIT(""));
    assert_false(cluster_ca_is_known());
    assert_null(cluster_ca_context(-1));
}

int main(void)
{
    static const struct clock_ops ops = {.wall_ns = wall_ns, .mono_ns = wall_ns};
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_renewal), cmocka_unit_test(test_further_address),
                                       cmocka_unit_test(test_without_a_usable_ca)};

    clock_set_ops(&ops);
    return rand_init() != 0 || cmocka_run_group_tests(tests, NULL, NULL);
}
