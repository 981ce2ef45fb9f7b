/* Any bytes as a bucket policy.  It is rejected with a reason, or it can be evaluated.  A request that is allowed is also
 * allowed while less is known about it. */
#include <netinet/in.h>
#include <stddef.h>
#include <stdint.h>

#include "gateway/s3/auth/policy.h"
#include "gateway/s3/auth/policy_input.h"
#include "needle/check.h"
#include "needle/err.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void on_warning(void *, const char *sentences)
{
    CHECK(strpbrk(sentences, "\n\x1b") == NULL);
}

/* As `dfs s3 policy` does. */
static void set_by_hand(struct bytes input)
{
    struct arena arena = {0};
    char why[POLICY_WHY_MAX], *text = arena_text(&arena, input), *cleaned = text != NULL ? policy_input_clean(&arena, text) : NULL;

    if (cleaned != NULL && policy_parse(bytes_str(cleaned), NULL, NULL, why) == 0)
        policy_input_warn(cleaned, on_warning, NULL);
    arena_release(&arena);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const struct sockaddr_in v4 = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(0x0a010203)};
    const struct sockaddr_in6 v6 = {.sin6_family = AF_INET6, .sin6_addr = IN6ADDR_LOOPBACK_INIT};
    S3__Pair *tags[] = {&(S3__Pair){.name = (char *)"a", .value = (char *)""}, &(S3__Pair){.name = (char *)"b", .value = (char *)"ann"}};
    const struct policy_request requests[] = {
        {.action = "s3:GetObject", .bucket = "photos", .key = "public/\xc3\xa4.jpg", .source = (const struct sockaddr *)&v4,
         .existing_tags = {tags, 2},
         .values = {[CONDITION_REFERER] = BYTES_LIT("https://a\0\xff"), [CONDITION_CURRENT_TIME] = BYTES_LIT("1800000000")}},
        {.principal = "ann", .principal_id = "ID", .action = "s3:ListBucket", .bucket = "photos", .key = "",
         .source = (const struct sockaddr *)&v6,
         .values = {[CONDITION_PREFIX] = BYTES_LIT("home/\x80\xc3"), [CONDITION_MAX_KEYS] = BYTES_LIT("x")}},
        {.principal = "ann", .principal_id = "ID", .session = "job", .role_userid = "ID:job", .action = "s3:PutObject",
         .bucket = "photos", .key = "home/ann/a", .request_tags = {tags, 2}, .values[CONDITION_SSE] = BYTES_LIT("AES256")},
    };
    char why[POLICY_WHY_MAX] = "", examples[2][POLICY_EXAMPLE_BYTES];
    struct policy *p = NULL;

    set_by_hand(bytes_of(data, size));
    int rc = policy_parse(bytes_of(data, size), "photos", NULL, why);
    CHECK(rc == 0 ? memchr(data, '\0', size) == NULL : rc == DFS_EINVAL && why[0] != '\0');
    if (policy_parse_stored(bytes_of(data, size), "photos", &p, why) != 0) {
        CHECK(rc != 0 && p == NULL);
        return 0;
    }
    for (size_t i = 0; i < ARRAY_LEN(requests); i++) {
        struct policy_request early = requests[i];
        early.unknown_keys = ~GLOBAL_KEYS;
        early.key = early.key[0] != '\0' ? NULL : "";
        enum policy_effect effect = policy_evaluate(p, &requests[i]), early_effect = policy_evaluate(p, &early);
        CHECK(effect == POLICY_DENY || early_effect == POLICY_ALLOW || early_effect == effect);
        CHECK(policy_examples(p, &requests[i], examples, ARRAY_LEN(examples)) <= ARRAY_LEN(examples));
    }
    policy_is_public(p);
    policy_free(p);
    return 0;
}
