/* Signatures of requests and of aws-chunked bodies.  The valid ones are the examples in AWS's documentation of S3. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "gateway/s3/auth/auth.h"
#include "gateway/s3/auth/aws_chunked.h"
#include "gateway/s3/auth/cache.h"
#include "gateway/s3/auth/signature.h"
#include "needle/check.h"
#include "needle/err.h"
#include "net/text/ascii.h"

#define SECRET BYTES_LIT("wJalrXUtnFEMI/K7MDENG/bPxRfiCYEXAMPLEKEY")
#define EXAMPLE_S UINT64_C(1369353600)
#define HOST "Host: examplebucket.s3.amazonaws.com\r\n"
#define DATE "x-amz-date: 20130524T000000Z\r\n"
#define NO_BODY "x-amz-content-sha256: " SIGV4_EMPTY_SHA256 "\r\n"
#define AUTHORIZATION(headers, signature) \
    "Authorization: AWS4-HMAC-SHA256 Credential=AKIAIOSFODNN7EXAMPLE/20130524/us-east-1/s3/aws4_request,SignedHeaders=" headers \
    ",Signature=" signature "\r\n"

static const char get_range[] =
    "GET /test.txt HTTP/1.1\r\n" HOST "Range: bytes=0-9\r\n" NO_BODY DATE
    AUTHORIZATION("host;range;x-amz-content-sha256;x-amz-date", "f0e8bdb87c964420e857bd35b5d6ed310bd44f0170aba48dd91039c6036bdb41");
static const char put_object[] =
    "PUT /test$file.text HTTP/1.1\r\n" HOST "Date: Fri, 24 May 2013 00:00:00 GMT\r\nx-amz-storage-class: REDUCED_REDUNDANCY\r\n" DATE
    "x-amz-content-sha256: 44ce7dd67c959e0d3524ffac1771dfbba87d2b6b4b4e99e42034a8b803f8b072\r\n"
    AUTHORIZATION("date;host;x-amz-content-sha256;x-amz-date;x-amz-storage-class",
                  "98ad721746da40c64f1a55b78f14c238d841ea1380cd77a1b5971af0ece108bd");
static const char get_lifecycle[] =
    "GET /?lifecycle HTTP/1.1\r\n" HOST NO_BODY DATE
    AUTHORIZATION("host;x-amz-content-sha256;x-amz-date", "fea454ca298b7da1c68078a5d1bdbfbbe0d65c699e0f91ac7a200a0136783543");
static const char list_objects[] =
    "GET /?prefix=J&max-keys=2 HTTP/1.1\r\n" HOST NO_BODY DATE
    AUTHORIZATION("host;x-amz-content-sha256;x-amz-date", "34b48302e7b5fa45bde8084f4b7868a86f0a534bc59db6670ed5711ef69dc6f7");
static const char v4_link[] =
    "GET /test.txt?X-Amz-Algorithm=AWS4-HMAC-SHA256&X-Amz-Credential=AKIAIOSFODNN7EXAMPLE%2F20130524%2Fus-east-1%2Fs3%2Faws4_request"
    "&X-Amz-Date=20130524T000000Z&X-Amz-Expires=86400&X-Amz-SignedHeaders=host"
    "&X-Amz-Signature=aeeed9bbccd4d02ee5c0109b86d86835f995330da4c265957d157751f604d404 HTTP/1.1\r\n" HOST;
static const char v2_link[] =
    "GET /johnsmith/photos/puppy.jpg?AWSAccessKeyId=AKIAIOSFODNN7EXAMPLE&Signature=NpgCjnDzrM%2BWFzoENXmpNDUsSn8%3D"
    "&Expires=1175139620 HTTP/1.1\r\nHost: s3.amazonaws.com\r\n";
#define V2_DATE "Date: Tue, 27 Mar 2007 19:36:42 +0000\r\n"
#define V2_DATE_S 1175024202u
static const char v2_header[] =
    "GET /johnsmith/photos/puppy.jpg HTTP/1.1\r\nHost: s3.amazonaws.com\r\n" V2_DATE
    "Authorization: AWS AKIAIOSFODNN7EXAMPLE:bWq2s1WEIj+Ydj0vQ697zp+IXMU=\r\n";
static const char put_chunks[] =
    "PUT /examplebucket/chunkObject.txt HTTP/1.1\r\nHost: s3.amazonaws.com\r\n" DATE "x-amz-storage-class: REDUCED_REDUNDANCY\r\n"
    "x-amz-content-sha256: STREAMING-AWS4-HMAC-SHA256-PAYLOAD\r\nContent-Encoding: aws-chunked\r\n"
    "x-amz-decoded-content-length: 66560\r\nContent-Length: 66824\r\n"
    AUTHORIZATION("content-encoding;content-length;host;x-amz-content-sha256;x-amz-date;x-amz-decoded-content-length;"
                  "x-amz-storage-class", "4f232c4386841ef735655705268965c44a0e4690baa4adea153f7db9fa80a0a9");
static const char put_chunks_and_trailer[] =
    "PUT /examplebucket/chunkObject.txt HTTP/1.1\r\nHost: s3.amazonaws.com\r\n" DATE "x-amz-storage-class: REDUCED_REDUNDANCY\r\n"
    "x-amz-content-sha256: STREAMING-AWS4-HMAC-SHA256-PAYLOAD-TRAILER\r\nContent-Encoding: aws-chunked\r\n"
    "x-amz-decoded-content-length: 66560\r\nx-amz-trailer: x-amz-checksum-crc32c\r\n"
    AUTHORIZATION("content-encoding;host;x-amz-content-sha256;x-amz-date;x-amz-decoded-content-length;x-amz-storage-class;"
                  "x-amz-trailer", "106e2a8a18243abcf37539882f36619c00e2dfc72633413f02d3b74544bfeb8e");

/* Appends the text with the first `from` replaced by `to`. */
static void append_changed(struct text_buffer *out, const char *text, const char *from, const char *to)
{
    const char *at = strstr(text, from);
    assert_non_null(at);
    text_append(out, bytes_of(text, (size_t)(at - text)));
    text_append(out, bytes_str(to));
    text_append(out, bytes_str(at + strlen(from)));
}

/* What verify() leaves for the test. */
static struct sigv4_signer signer;
static char scope[SIGV4_SCOPE_MAX], signed_text[4096];

static bool is_signed(const struct signature *s, struct bytes text)
{
    assert_true(text.n < sizeof signed_text);
    memcpy(signed_text, text.p, text.n + 1);
    if (s->kind == SIGNATURE_V2)
        return signature_v2_matches(SECRET, text, s->value);
    signer.scope = bytes_of(memcpy(scope, s->scope.p, s->scope.n), s->scope.n);
    memcpy(signer.time, s->time, sizeof signer.time);
    assert_int_equal(sigv4_derive_key(&signer.key, SECRET, signer.scope), 0);
    sigv4_sign_request(&signer, text);
    return sigv4_matches(&signer, s->value);
}

static enum s3_error verify(const char *example, const char *from, const char *to, uint64_t now_s)
{
    static struct http_head head;
    struct text_buffer request = {0}, text = {0};
    struct arena arena = {0};
    struct http_params params = {0};
    struct http_header *query_headers = NULL;
    struct signed_request q = {.head = &head, .params = &params, .subresource = "retention"};
    struct signature s;
    size_t scanned = 0;
    int status;

    append_changed(&request, example, from, to);
    text_append(&request, BYTES_LIT("\r\n"));
    assert_int_equal(http_parse_request(bytes_of(request.data, request.len), &scanned, &head, &status), 0);
    assert_int_equal(http_params_parse(&params, head.query), 0);
    assert_int_equal(signature_join_headers(&arena, &head).error, S3_OK);
    enum s3_error error = signature_query_headers(&arena, &head, &params, &query_headers, &q.query_header_count).error;
    q.query_headers = query_headers;
    if (error == S3_OK && (error = signature_parse(&q, now_s, &s).error) == S3_OK &&
        (error = signature_text(&q, &s, SIGNED_USUALLY, &text).error) == S3_OK && !is_signed(&s, bytes_of(text.data, text.len)))
        error = S3_SIGNATURE_DOES_NOT_MATCH;
    text_release(&text);
    text_release(&request);
    http_params_release(&params);
    arena_release(&arena);
    return error;
}

static void the_published_examples_are_valid(void **)
{
    const char *examples[] = {get_range, put_object, get_lifecycle, list_objects, v4_link, put_chunks, put_chunks_and_trailer};
    for (size_t i = 0; i < ARRAY_LEN(examples); i++)
        assert_int_equal(verify(examples[i], "", "", EXAMPLE_S), S3_OK);
    assert_int_equal(verify(v2_link, "", "", 1175139619), S3_OK);
    assert_int_equal(verify(v2_header, "", "", V2_DATE_S), S3_OK);
}

static void times_are_checked_to_the_second(void **)
{
    assert_int_equal(verify(get_range, "", "", EXAMPLE_S + 900), S3_OK);
    assert_int_equal(verify(get_range, "", "", EXAMPLE_S - 900), S3_OK);
    assert_int_equal(verify(get_range, "", "", EXAMPLE_S + 901), S3_REQUEST_TIME_TOO_SKEWED);
    assert_int_equal(verify(get_range, "", "", EXAMPLE_S - 901), S3_REQUEST_TIME_TOO_SKEWED);
    assert_int_equal(verify(v4_link, "", "", EXAMPLE_S + 86399), S3_OK);
    assert_int_equal(verify(v4_link, "", "", EXAMPLE_S + 86400), S3_ACCESS_DENIED);
    assert_int_equal(verify(v4_link, "", "", EXAMPLE_S - 901), S3_ACCESS_DENIED);
    assert_int_equal(verify(v2_link, "", "", 1175139620), S3_ACCESS_DENIED);
    assert_int_equal(verify(v2_header, "", "", V2_DATE_S + 900), S3_OK);
    assert_int_equal(verify(v2_header, "", "", V2_DATE_S + 901), S3_REQUEST_TIME_TOO_SKEWED);
    assert_int_equal(verify(v2_header, "", "", V2_DATE_S - 901), S3_REQUEST_TIME_TOO_SKEWED);
}

static void changed_requests(void **)
{
    static const struct {
        const char *example, *from, *to;
        enum s3_error error;
    } cases[] = {
        {get_range, "/test.txt", "/%74est.txt", S3_OK},
        {get_range, ",Signature", ", Signature", S3_OK},
        {get_range, "Range:", "User-Agent: x\r\nRANGE:", S3_OK},
        {put_object, "$", "%24", S3_OK},
        {get_lifecycle, "lifecycle", "lifecycle=", S3_OK},
        {get_range, "GET", "DELETE", S3_SIGNATURE_DOES_NOT_MATCH},
        {get_range, "/test.txt", "//test.txt", S3_SIGNATURE_DOES_NOT_MATCH},
        {get_range, "/test.txt", "/test.txt?acl", S3_SIGNATURE_DOES_NOT_MATCH},
        {get_range, ".com", ".com:80", S3_SIGNATURE_DOES_NOT_MATCH},
        {get_range, "Range: bytes=0-9\r\n", "", S3_SIGNATURE_DOES_NOT_MATCH},
        {get_range, "Range:", "Range: bytes=5-\r\nRange:", S3_SIGNATURE_DOES_NOT_MATCH},
        {get_range, "bdb41", "bdb4", S3_SIGNATURE_DOES_NOT_MATCH},
        {get_range, "us-east-1", "garage", S3_SIGNATURE_DOES_NOT_MATCH},
        {get_range, "Range:", "X-Amz-Acl: public-read\r\nRange:", S3_ACCESS_DENIED},
        {get_range, "=host;", "=", S3_ACCESS_DENIED},
        {get_range, DATE, "", S3_ACCESS_DENIED},
        {get_range, "T000000Z", "T000060Z", S3_ACCESS_DENIED},
        {get_range, "=host;", "=host;host;", S3_AUTHORIZATION_HEADER_MALFORMED},
        {get_range, "/20130524/", "/20130523/", S3_AUTHORIZATION_HEADER_MALFORMED},
        {get_range, "/s3/", "/sts/", S3_AUTHORIZATION_HEADER_MALFORMED},
        {get_range, ",Signature", ",Signature=0,Signature", S3_AUTHORIZATION_HEADER_MALFORMED},
        {get_range, "AWS4-HMAC-SHA256", "AWS", S3_INVALID_ARGUMENT},
        {get_range, "AWS4-HMAC-SHA256", "Bearer", S3_INVALID_ARGUMENT},
        {get_range, NO_BODY, "Content-Length: 1\r\n", S3_INVALID_REQUEST},
        {get_range, "/test.txt", "/test.txt?Signature=x", S3_INVALID_ARGUMENT},
        {list_objects, "prefix=J", "prefix=J&prefix=K", S3_INVALID_ARGUMENT},
        {v4_link, "86400", "604800", S3_SIGNATURE_DOES_NOT_MATCH},
        {v4_link, "86400", "604801", S3_AUTHORIZATION_QUERY_PARAMETERS},
        {v4_link, "86400", "-7", S3_ACCESS_DENIED},
        {v4_link, "86400", "soon", S3_AUTHORIZATION_QUERY_PARAMETERS},
        {v4_link, "&X-Amz-SignedHeaders=host", "", S3_AUTHORIZATION_QUERY_PARAMETERS},
        {v4_link, " HTTP", "&X-Amz-Signature=0 HTTP", S3_INVALID_ARGUMENT},
        {v4_link, "?", "?x-amz-acl=public-read&", S3_SIGNATURE_DOES_NOT_MATCH},
        {v4_link, "?", "?x-amz-meta-a=%0D%0Ab&", S3_INVALID_ARGUMENT},
        {v4_link, "?", "?x-amz-acl=a&X-Amz-Acl=b&", S3_INVALID_ARGUMENT},
        {v4_link, HOST, HOST "x-amz-copy-source: /a/b\r\n", S3_ACCESS_DENIED},
        {v2_link, "?", "?nocache=1&", S3_OK},
        {v2_link, "?", "?acl&", S3_SIGNATURE_DOES_NOT_MATCH},
        {v2_link, "?", "?retention&", S3_SIGNATURE_DOES_NOT_MATCH},
        {v2_link, "?", "?versionId=null&", S3_SIGNATURE_DOES_NOT_MATCH},
        {v2_link, "?", "?X-Amz-Copy-Source=a/b&", S3_SIGNATURE_DOES_NOT_MATCH},
        {v2_link, "?", "?content-type=text/html&", S3_SIGNATURE_DOES_NOT_MATCH},
        {v2_link, "Host:", "x-amz-copy-source: /a/b\r\nHost:", S3_SIGNATURE_DOES_NOT_MATCH},
        {v2_link, "?", "?partNumber=1%26uploadId=2&", S3_ACCESS_DENIED},
        {v2_link, "?", "?versionId=1&versionId=2&", S3_INVALID_ARGUMENT},
        {v2_header, ".jpg", ".jpg?retention", S3_SIGNATURE_DOES_NOT_MATCH},
        {v2_header, ".jpg", ".jpg?x-amz-acl=public-read", S3_SIGNATURE_DOES_NOT_MATCH},
        {v2_header, "Host:", "x-amz-copy-source: /a/b\r\nHost:", S3_SIGNATURE_DOES_NOT_MATCH},
        {v2_header, "Host:", "x-amz-date: Tue, 27 Mar 2007 19:36:43 GMT\r\nHost:", S3_SIGNATURE_DOES_NOT_MATCH},
        {v2_header, "19:36:42 +0000", "21:06:42 +0130", S3_SIGNATURE_DOES_NOT_MATCH},
        {v2_header, "19:36:42 +0000", "11:36:42 -0800", S3_SIGNATURE_DOES_NOT_MATCH},
        {v2_header, "+0000", "UTC", S3_SIGNATURE_DOES_NOT_MATCH},
        {v2_header, "+0000", "+0100", S3_REQUEST_TIME_TOO_SKEWED},
        {v2_header, "+0000", "CET", S3_ACCESS_DENIED},
        {v2_header, "Host:", "x-amz-date:\r\nHost:", S3_ACCESS_DENIED},
        {v2_header, V2_DATE, "", S3_ACCESS_DENIED},
        {v2_header, "EXAMPLE:", "EXAMPLE", S3_INVALID_ARGUMENT},
    };
    for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
        uint64_t now_s = cases[i].example == v2_link || cases[i].example == v2_header ? V2_DATE_S : EXAMPLE_S;
        enum s3_error got = verify(cases[i].example, cases[i].from, cases[i].to, now_s);
        if (got != cases[i].error)
            fail_msg("'%s' for '%s': error %d, not %d", cases[i].to, cases[i].from, got, cases[i].error);
    }
}

static void the_canonical_form_is_encoded_sorted_and_trimmed(void **)
{
    verify(get_range, "/test.txt", "/a+b%20%c3%a4~?a-b=%2f&a=x+y&B&%5B=1", EXAMPLE_S);
    assert_non_null(strstr(signed_text, "GET\n/a%2Bb%20%C3%A4~\n%5B=1&B=&a=x%20y&a-b=%2F\n"));
    verify(get_range, "Range: bytes=0-9", "Range: a \t b\r\nUser-Agent: x\r\nrange:\r\nRANGE: c", EXAMPLE_S);
    assert_non_null(strstr(signed_text, "\nrange:a b,,c\n"));
    verify(v2_link, "?", "?uploadId=u&x-amz-meta-B=2&partNumber=1&x-amz-acl=private&response-expires=a%26b&", 0);
    assert_string_equal(signed_text, "GET\n\n\n1175139620\nx-amz-acl:private\nx-amz-meta-b:2\n"
                                     "/johnsmith/photos/puppy.jpg?partNumber=1&response-expires=a&b&uploadId=u");
}

static void only_real_times_are_parsed(void **)
{
    const char *wrong[] = {"20230229T000000Z", "20241301T000000Z", "20240101T240000Z", "19691231T235959Z", "20240101T000000", ""};
    char text[SIGV4_TIME_BYTES + 1];
    uint64_t s;
    for (size_t i = 0; i < ARRAY_LEN(wrong); i++)
        assert_int_equal(sigv4_time_parse(bytes_str(wrong[i]), &s), DFS_EINVAL);
    assert_int_equal(sigv4_time_parse(BYTES_LIT("20240229T235958Z"), &s), 0);
    assert_int_equal(s, 1709251198);
    sigv4_time_format(s, text);
    assert_string_equal(text, "20240229T235958Z");
}

/* ---- aws-chunked ---- */

static size_t take_some(void *arg, struct bytes content)
{
    size_t n = min_u64(content.n, 1000);
    text_append(arg, bytes_of(content.p, n));
    return n;
}

static enum s3_error decode(struct aws_chunked *c, const char *body, const char *from, const char *to, size_t content_bytes)
{
    struct text_buffer in = {0}, content = {0};
    enum s3_error error = S3_OK;
    append_changed(&in, body, from, to);
    c->unannounced = content_bytes;
    for (size_t at = 0, used = 0; at < in.len && error == S3_OK; at += used)
        error = aws_chunked_feed(c, bytes_of(in.data + at, min_u64(in.len - at, 1537)), &used, take_some, &content).error;
    if (error == S3_OK && (error = aws_chunked_end(c).error) == S3_OK)
        assert_true(content.len == content_bytes && content.data != NULL && strspn(content.data, "a") == content_bytes);
    text_release(&in);
    text_release(&content);
    return error;
}

static enum s3_error decode_example(bool has_trailer, const char *from, const char *to)
{
    static const char *const signatures[2][3] = {
        {"ad80c730a21e5b8d04586a2213dd63b9a0e99e0e2307b0ade35a65485a288648",
         "0055627c9e194cb4542bae2aa5492e3c1575bbb81b612b7d234b86a503ef5497",
         "b6c6ea8a5354eaf15b3cb7646744f4275b71ea724fed81ceb9323e279d449df9"},
        {"b474d8862b1487a5145d686f57f013e54db672cee1c953b3010fb58501ef5aa2",
         "1c1344b170168f8e65b41376b44b20fe354e373826ccbbe2c1d40a8cae51e5c7",
         "2ca2aba2005185cf7159c6277faf83795951dd77a3a99e6e65d5c9f85863f992"},
    };
    static const int sizes[] = {65536, 1024, 0};
    static char content[65536];
    struct aws_chunked c = {.signer = &signer, .has_trailers = has_trailer, .trailer_names = BYTES_LIT("x-amz-checksum-crc32c")};
    struct text_buffer body = {0};

    assert_int_equal(verify(has_trailer ? put_chunks_and_trailer : put_chunks, "", "", EXAMPLE_S), S3_OK);
    memset(content, 'a', sizeof content);
    for (size_t i = 0; i < ARRAY_LEN(sizes); i++) {
        text_printf(&body, "%x;chunk-signature=%s\r\n", sizes[i], signatures[has_trailer][i]);
        text_append(&body, bytes_of(content, (size_t)sizes[i]));
        if (sizes[i] == 0 && has_trailer)
            text_printf(&body, "x-amz-checksum-crc32c:sOO8/Q==\r\nx-amz-trailer-signature:%s\r\n",
                        "d81f82fc3505edab99d459891051a732e8730629a2e4a59689829ca17fe2e435");
        text_append(&body, BYTES_LIT("\r\n"));
    }
    enum s3_error error = decode(&c, body.data, from, to, 66560);
    text_release(&body);
    return error;
}

static void signed_chunks_and_trailers(void **)
{
    assert_int_equal(decode_example(false, "", ""), S3_OK);
    assert_int_equal(decode_example(true, "", ""), S3_OK);
    assert_int_equal(decode_example(true, "==\r\n", "==\n\r\n"), S3_OK); /* as minio-go ends the line */
    assert_int_equal(decode_example(false, "aaaa", "aaba"), S3_SIGNATURE_DOES_NOT_MATCH);
    assert_int_equal(decode_example(false, "=0055", "=0056"), S3_SIGNATURE_DOES_NOT_MATCH);
    assert_int_equal(decode_example(false, "=b6c6", "=b6c7"), S3_SIGNATURE_DOES_NOT_MATCH);
    assert_int_equal(decode_example(false, "400;chunk-signature", "400;other-extension"), S3_SIGNATURE_DOES_NOT_MATCH);
    assert_int_equal(decode_example(false, "9df9\r\n", "9df9\r\nx-amz-checksum-crc32c:sOO8/Q==\r\n"), S3_MALFORMED_TRAILER);
    assert_int_equal(decode_example(true, "sOO8", "sOO9"), S3_SIGNATURE_DOES_NOT_MATCH);
    assert_int_equal(decode_example(true, "x-amz-trailer-signature", "x-amz-other"), S3_MALFORMED_TRAILER);
    assert_int_equal(decode_example(true, "x-amz-trailer-signature:d81f82fc3505edab99d459891051a732e8730629a2e4a59689829ca17fe2e435",
                                    ""), S3_SIGNATURE_DOES_NOT_MATCH);
}

static void unsigned_chunks(void **)
{
    static const struct {
        const char *from, *to;
        enum s3_error error;
    } cases[] = {
        {"", "", S3_OK},
        {"A\r\n", "00a;x=y\r\n", S3_OK},
        {"2\r\naa\r\n", "", S3_INCOMPLETE_BODY},
        {"2\r\naa", "3\r\naaa", S3_INCOMPLETE_BODY},
        {"2\r\naa", "2\r\naaa", S3_INCOMPLETE_BODY},
        {"2\r\n", "2\n", S3_INCOMPLETE_BODY},
        {"2\r\n", "10000000000000002\r\n", S3_INCOMPLETE_BODY},
        {"2\r\n", "-2\r\n", S3_INCOMPLETE_BODY},
        {"0\r\nSum: 1\r\n\r\n", "", S3_INCOMPLETE_BODY},
        {"Sum: 1\r\n", "", S3_MALFORMED_TRAILER},
        {"Sum: 1", "Sum 1", S3_MALFORMED_TRAILER},
        {"Sum: 1", "Sum: 1\r\nSum: 2", S3_MALFORMED_TRAILER},
        {"Sum: 1", "Other: 1", S3_MALFORMED_TRAILER},
    };
    for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
        struct aws_chunked c = {.has_trailers = true, .trailer_names = BYTES_LIT("sum")};
        enum s3_error got = decode(&c, "A\r\naaaaaaaaaa\r\n2\r\naa\r\n0\r\nSum: 1\r\n\r\n", cases[i].from, cases[i].to, 12);
        if (got != cases[i].error)
            fail_msg("case %zu: error %d, not %d", i, got, cases[i].error);
        assert_true(got != S3_OK || bytes_eq(aws_chunked_trailer(&c, BYTES_LIT("sum")), BYTES_LIT("1")));
    }
}

static void a_head_is_ranked_by_its_key(void **)
{
    const struct bytes id = BYTES_LIT("AKIAIOSFODNN7EXAMPLE");
    const S3__AccessKey with_right = {.n_permits = 1}, without = S3__ACCESS_KEY__INIT, *const changes[] = {&without, NULL};
    const char *const heads[] = {get_range, "GET /k?X-Amz-Credential=AKIAIOSFODNN7EXAMPLE%2F20130524",
                                 "POST /k HTTP/1.1\r\nAuthorization: AWS AKIAIOSFODNN7EXAMPLE:abc",
                                 "GET /k?AWSAccessKeyId=AKIAIOSFODNN7EXAMPLE&Expires=1"};
    struct s3_auth *a;
    assert_int_equal(s3_auth_new(NULL, &a), 0);
    for (size_t h = 0; h < ARRAY_LEN(heads); h++)
        assert_int_equal(s3_auth_rank_head(a, bytes_str(heads[h])), HEAD_UNKNOWN);
    for (size_t i = 0; i < ARRAY_LEN(changes) * ARRAY_LEN(heads); i++) {
        struct bytes head = bytes_str(heads[i / ARRAY_LEN(changes)]);
        s3_auth_note_key(a, id, &with_right);
        assert_int_equal(s3_auth_rank_head(a, head), HEAD_PROMISING);
        s3_auth_note_key(a, id, changes[i % ARRAY_LEN(changes)]);
        assert_int_equal(s3_auth_rank_head(a, head), HEAD_DOUBTFUL);
    }
    assert_int_equal(s3_auth_rank_head(a, BYTES_LIT("GET /k?X-Amz-Credential=")), HEAD_UNKNOWN);
    assert_int_equal(s3_auth_rank_head(a, BYTES_LIT("GET /photos/k HTTP/1.1")), HEAD_UNKNOWN);
    assert_int_equal(s3_auth_rank_head(a, BYTES_LIT("POST /photos HTTP/1.1")), HEAD_DOUBTFUL);
    s3_auth_free(a);
}

static void a_service_account_never_evicts_its_parents_policy(void **)
{
    S3__AccessKey parent = S3__ACCESS_KEY__INIT, account = S3__ACCESS_KEY__INIT;
    struct s3_auth *a;

    parent.policy = (char *)"{\"Statement\":{\"Effect\":\"Deny\",\"Action\":\"s3:*\",\"Resource\":\"*\"}}";
    account.policy = (char *)"{\"Statement\":{\"Effect\":\"Allow\",\"Action\":\"s3:*\",\"Resource\":\"*\"}}";
    account.parent_name = (char *)"parent";
    assert_int_equal(s3_auth_new(NULL, &a), 0);
    const struct policy *of_parent = s3_auth_key_policy(a, &parent);

    for (account.number = 1; account.number <= 4096; account.number *= 2) {
        assert_ptr_not_equal(s3_auth_key_policy(a, &account), of_parent);
        assert_true(policy_has_deny(of_parent));
    }
    s3_auth_free(a);
}

static void long_names_are_compared_in_every_byte(void **)
{
    const struct bytes lower = BYTES_LIT("x-amz-meta-@[`{abcdefghijklmnopqrstuvwxyz");
    char upper[] = "X-AMZ-META-@[`{ABCDEFGHIJKLMNOPQRSTUVWXYZ";
    for (size_t i = 0; i < lower.n; i++) {
        upper[i] ^= 1;
        assert_false(bytes_ieq(lower, bytes_str(upper)));
        upper[i] ^= 1;
    }
    assert_true(bytes_ieq(lower, bytes_str(upper)));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_published_examples_are_valid),
        cmocka_unit_test(times_are_checked_to_the_second),
        cmocka_unit_test(changed_requests),
        cmocka_unit_test(the_canonical_form_is_encoded_sorted_and_trimmed),
        cmocka_unit_test(only_real_times_are_parsed),
        cmocka_unit_test(signed_chunks_and_trailers),
        cmocka_unit_test(unsigned_chunks),
        cmocka_unit_test(a_head_is_ranked_by_its_key),
        cmocka_unit_test(a_service_account_never_evicts_its_parents_policy),
        cmocka_unit_test(long_names_are_compared_in_every_byte),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
