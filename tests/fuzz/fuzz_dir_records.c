/* Fuzzes dfs.directories.  A record that is decoded is encoded to bytes that give the same record. */
#include <string.h>

#include "needle/check.h"
#include "volume/disks/dir_record.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check_file(struct bytes file)
{
    struct dir_record r, again;
    struct dir_list list;

    if (!dir_list_decode(file, &list))
        return;
    while (dir_record_next(&list.records, &r)) {
        struct text_buffer text = {0};

        dir_record_encode(&text, &r);
        struct bytes encoded = bytes_of(text.data, text.len);
        CHECK(dir_record_next(&encoded, &again) && encoded.n == 0);
        CHECK(strcmp(r.listed, again.listed) == 0 && strcmp(r.mount_point, again.mount_point) == 0);
        CHECK(strcmp(r.uuid, again.uuid) == 0 && r.has_own_device == again.has_own_device && r.is_displaced == again.is_displaced);
        text_release(&text);
    }
}

/* The input is also tried with the right checksum, which the fuzzer would not find. */
int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct text_buffer file = {0};

    check_file(bytes_of(data, size));
    if (size == 0)
        return 0;
    text_append(&file, bytes_of(data, size));
    dir_list_finish(&file);
    check_file(bytes_of(file.data, file.len));
    text_release(&file);
    return 0;
}
