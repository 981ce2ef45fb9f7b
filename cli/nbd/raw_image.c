/* A raw image does not state its size, but a partition table or an ext4 file system in it states a lower bound. */
#include "cli/nbd/raw_image.h"

#include <inttypes.h>
#include <stdio.h>

#include "gateway/nbd/vdisk/vdisk.h"

#define SECTOR_BYTES 512u

enum { MBR_ENTRIES = 446, MBR_ENTRY_BYTES = 16, MBR_SIGNATURE = 510, MBR_PROTECTIVE = 0xee };
enum { VDI_SIGNATURE = 64 };
enum { GPT_HEADER = 512, GPT_LAST_SECTOR = GPT_HEADER + 32 };
enum { EXT_SUPER = 1024, EXT_BLOCKS = EXT_SUPER + 4, EXT_LOG_BLOCK = EXT_SUPER + 24, EXT_MAGIC = EXT_SUPER + 56 };

static uint64_t little_endian(const char *p, unsigned bytes)
{
    uint64_t value = 0;

    while (bytes-- > 0)
        value = value << 8 | (uint8_t)p[bytes];
    return value;
}

/* These return 0 if the image does not begin with what they look for. */
static uint64_t end_of_partitions(const char *start)
{
    uint64_t sectors = 0;

    if (memcmp(start + GPT_HEADER, "EFI PART", 8) == 0)
        return (little_endian(start + GPT_LAST_SECTOR, 6) + 1) * SECTOR_BYTES;
    if (little_endian(start + MBR_SIGNATURE, 2) != 0xaa55)
        return 0;
    for (const char *entry = start + MBR_ENTRIES; entry < start + MBR_SIGNATURE; entry += MBR_ENTRY_BYTES) {
        if ((entry[0] & 0x7f) != 0)
            return 0;
        if (entry[4] != 0 && (uint8_t)entry[4] != MBR_PROTECTIVE)
            sectors = max_u64(sectors, little_endian(entry + 8, 4) + little_endian(entry + 12, 4));
    }
    return sectors * SECTOR_BYTES;
}

static uint64_t end_of_file_system(const char *start)
{
    uint64_t shift = little_endian(start + EXT_LOG_BLOCK, 4);

    return little_endian(start + EXT_MAGIC, 2) == 0xef53 && shift <= 6 ? little_endian(start + EXT_BLOCKS, 4) << (10 + shift) : 0;
}

/* These are qcow2, VMDK, VHDX, dynamic VHD and VDI. */
static bool has_other_format(const char *start)
{
    return memcmp(start, "QFI\xfb", 4) == 0 || memcmp(start, "KDMV", 4) == 0 || memcmp(start, "vhdxfile", 8) == 0 ||
           memcmp(start, "conectix", 8) == 0 || little_endian(start + VDI_SIGNATURE, 4) == 0xbeda107f;
}

/* These are gzip, xz, zstd, bzip2 and zip.  A disk may begin like them too, so they only explain a wrong size. */
static bool is_compressed(const char *start)
{
    return memcmp(start, "\x1f\x8b", 2) == 0 || memcmp(start, "\3757zXZ", 5) == 0 || little_endian(start, 4) == 0xfd2fb528 ||
           memcmp(start, "BZh", 3) == 0 || memcmp(start, "PK\3\4", 4) == 0;
}

bool raw_image_check(const char start[RAW_IMAGE_START_BYTES], uint64_t size_bytes, char why[RAW_IMAGE_ERROR_MAX])
{
    uint64_t partitions = end_of_partitions(start), needed = partitions != 0 ? partitions : end_of_file_system(start);

    if (has_other_format(start))
        snprintf(why, RAW_IMAGE_ERROR_MAX, "is not a raw image; convert it with `qemu-img convert -O raw`");
    else if (needed > size_bytes)
        snprintf(why, RAW_IMAGE_ERROR_MAX, "is truncated: it has %" PRIu64 " bytes, but its %s needs %" PRIu64, size_bytes,
                 partitions != 0 ? "partition table" : "file system", needed);
    else if (size_bytes == 0 || size_bytes > VDISK_SIZE_MAX)
        snprintf(why, RAW_IMAGE_ERROR_MAX, "%s", size_bytes == 0 ? "is empty" : "is larger than 16 TiB");
    else if (size_bytes % VDISK_BLOCK_BYTES != 0 && is_compressed(start))
        snprintf(why, RAW_IMAGE_ERROR_MAX, "is compressed; unpack it first");
    else if (size_bytes % VDISK_BLOCK_BYTES != 0)
        snprintf(why, RAW_IMAGE_ERROR_MAX,
                 "may be truncated: its %" PRIu64
                 " bytes are not a multiple of 4096. If it is whole, pad it with `truncate -s %%4K`",
                 size_bytes);
    else
        return true;
    return false;
}
