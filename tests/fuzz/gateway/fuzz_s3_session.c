/* Any bytes as a session token, and as the policy inside a valid one.  Only what was sealed opens, and it opens unchanged. */
#include <stddef.h>
#include <stdint.h>

#include "gateway/s3/auth/session.h"
#include "needle/check.h"
#include "needle/err.h"
#include "net/sys/rand.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static const uint8_t key[SESSION_KEY_BYTES] = {1}, other_key[SESSION_KEY_BYTES] = {2};

static void open_token(struct bytes token)
{
    struct s3_session *s = NULL;
    char secret[S3_SECRET_CHARS + 1];
    int rc = session_open(key, token, &s);

    CHECK(rc == 0 ? bytes_eq(s->token, token) : rc == DFS_EINVAL && s == NULL);
    if (rc == 0) {
        session_derive_secret(token, s->content, BYTES_LIT("new"), secret);
        CHECK(!bytes_eq(session_secret(s, BYTES_LIT("old")), bytes_str(secret)));
        CHECK(bytes_eq(session_secret(s, BYTES_LIT("new")), bytes_str(secret)));
    }
    session_release(s);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    S3__Session content = S3__SESSION__INIT;
    struct s3_session *s = NULL;
    struct arena arena = {0};
    char why[POLICY_WHY_MAX];

    CHECK(rand_init() == 0);
    open_token(bytes_of(data, size));
    content.policy = arena_text(&arena, bytes_of(data, min_u64(size, SESSION_POLICY_MAX)));
    char *token = session_seal(&arena, key, &content);
    bool has_policy = content.policy[0] != '\0';
    bool is_valid = !has_policy || policy_parse(bytes_str(content.policy), NULL, NULL, why) == 0;
    CHECK(session_open(other_key, bytes_str(token), &s) == DFS_EINVAL);
    CHECK((session_open(key, bytes_str(token), &s) == 0) == is_valid);
    CHECK(!is_valid || (strcmp(s->content->policy, content.policy) == 0 && (s->policy != NULL) == has_policy));
    if (is_valid && has_policy) {
        struct policy_request request = {.principal = "ann", .action = "s3:DeleteObject", .bucket = "photos", .key = "a/b"};
        enum policy_effect effect = policy_evaluate(s->policy, &request);

        request.key = NULL;
        CHECK(effect != POLICY_ALLOW || policy_evaluate(s->policy, &request) == POLICY_ALLOW);
    }
    session_release(s);
    open_token(bytes_str(token));
    token[size % strlen(token)] ^= 1;
    CHECK(session_open(key, bytes_str(token), &s) == DFS_EINVAL);
    arena_release(&arena);
    return 0;
}
