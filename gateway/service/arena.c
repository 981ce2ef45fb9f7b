#include "gateway/service/arena.h"

#include <stdalign.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include "net/text/ascii.h"

#define FIRST_BLOCK_BYTES 1000u /* with its header, the most that glibc serves from its per-thread cache */
#define BLOCK_BYTES_MAX   (64u << 10)

struct arena_block {
    struct arena_block *next;
    alignas(max_align_t) char data[];
};

static void *take(struct arena *a, size_t bytes)
{
    size_t size = (max_u64(min_u64(bytes, ARENA_MAX + 1), 1) + alignof(max_align_t) - 1) & ~(alignof(max_align_t) - 1);

    if (size > a->left) {
        size_t usual = min_u64(max_u64(a->total, FIRST_BLOCK_BYTES), BLOCK_BYTES_MAX), room = max_u64(size, usual);
        struct arena_block *block = a->total + room <= ARENA_MAX ? malloc(sizeof *block + room) : NULL;

        if (block == NULL) {
            a->failed = true;
            return NULL;
        }
        block->next = a->blocks;
        a->blocks = block;
        a->total += room;
        if (size > usual) /* the rest of the current block stays in use */
            return block->data;
        a->next = block->data;
        a->left = room;
    }
    a->next += size;
    a->left -= size;
    return a->next - size;
}

void *arena_alloc(struct arena *a, size_t bytes)
{
    void *p = take(a, bytes);

    return p != NULL ? memset(p, 0, bytes) : NULL;
}

void *arena_array(struct arena *a, size_t count, size_t size)
{
    size_t bytes;

    return arena_alloc(a, __builtin_mul_overflow(count, size, &bytes) ? ARENA_MAX + 1 : bytes);
}

char *arena_text(struct arena *a, struct bytes text)
{
    char *p = take(a, text.n + 1);

    if (p == NULL)
        return NULL;
    if (text.n != 0)
        memcpy(p, text.p, text.n);
    p[text.n] = '\0';
    return p;
}

char *arena_lower(struct arena *a, struct bytes text)
{
    char *p = arena_text(a, text);

    for (size_t i = 0; p != NULL && i < text.n; i++)
        p[i] = ascii_lower(p[i]);
    return p;
}

char *arena_printf(struct arena *a, const char *fmt, ...)
{
    va_list args;

    va_start(args, fmt);
    size_t size = (size_t)vsnprintf(NULL, 0, fmt, args) + 1;
    va_end(args);
    char *p = take(a, size);
    if (p != NULL) {
        va_start(args, fmt);
        vsnprintf(p, size, fmt, args);
        va_end(args);
    }
    return p;
}

void *arena_message(struct arena *a, const ProtobufCMessageDescriptor *type)
{
    void *message = take(a, type->sizeof_message);

    if (message != NULL)
        protobuf_c_message_init(type, message);
    return message;
}

static void *protobuf_alloc(void *arena, size_t bytes)
{
    return take(arena, bytes);
}

static void protobuf_free(void *, void *)
{
}

void *arena_unpack(struct arena *a, const ProtobufCMessageDescriptor *type, struct bytes packed)
{
    ProtobufCAllocator allocator = {.alloc = protobuf_alloc, .free = protobuf_free, .allocator_data = a};

    return protobuf_c_message_unpack(type, &allocator, packed.n, (const uint8_t *)packed.p);
}

struct bytes arena_pack(struct arena *a, const ProtobufCMessage *message)
{
    uint8_t *p = take(a, protobuf_c_message_get_packed_size(message));

    return p != NULL ? bytes_of(p, protobuf_c_message_pack(message, p)) : BYTES_NONE;
}

void arena_release(struct arena *a)
{
    while (a->blocks != NULL) {
        struct arena_block *block = a->blocks;

        a->blocks = block->next;
        free(block);
    }
    *a = (struct arena){0};
}
