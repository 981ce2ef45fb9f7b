/* Looks the files up by their ids.  If they are removed, it finds out who has their name now, which decides the remedy. */
#include "gateway/s3/base/binding_diagnosis.h"

#include "needle/check.h"

void binding_diagnosis_begin(struct binding_diagnosis *d, const S3__Binding *binding)
{
    *d = (struct binding_diagnosis){.step = DIAGNOSIS_GET_FILE_SYSTEM, .binding = binding};
    binding_search_begin(&d->search, binding->name);
    d->search.step = BINDING_GET_ENTRY; /* the binding exists, so the gateways have been checked */
}

static Fs__Call *call_for_namesakes(struct binding_diagnosis *d, uint32_t *partition)
{
    if (d->fault == S3_BINDING_FILE_SYSTEM_REMOVED) {
        d->list_entries = *FS_MESSAGE(ListEntries, list_entries);
        d->call = *FS_CALL(LIST_ENTRIES, list_entries, &d->list_entries);
        *partition = 0;
        return &d->call;
    }
    d->list_subvolumes = *FS_MESSAGE(ListSubvolumes, list_subvolumes, .after_name = (char *)d->search.subvolume, .limit = 2);
    d->call = *FS_CALL(LIST_SUBVOLUMES, list_subvolumes, &d->list_subvolumes);
    d->call.file_system = d->binding->file_system;
    return &d->call;
}

Fs__Call *binding_diagnosis_call(struct binding_diagnosis *d, uint32_t *partition)
{
    *partition = d->binding->partition;
    switch (d->step) {
    case DIAGNOSIS_GET_FILE_SYSTEM:
        d->get_file_system = *FS_MESSAGE(GetFileSystem, get_file_system);
        d->call = *FS_CALL(GET_FILE_SYSTEM, get_file_system, &d->get_file_system);
        break;
    case DIAGNOSIS_GET_SUBVOLUME:
        d->get_subvolume = *FS_MESSAGE(GetSubvolume, get_subvolume, .id = d->binding->subvolume, .omits_counters = true);
        d->call = *FS_CALL(GET_SUBVOLUME, get_subvolume, &d->get_subvolume);
        break;
    case DIAGNOSIS_SEARCH_NAME:
        d->call = *binding_search_call(&d->search);
        d->call.file_system = d->search.binding.file_system;
        *partition = d->search.binding.partition;
        return &d->call;
    default:
        CHECK(d->step == DIAGNOSIS_FIND_NAMESAKE);
        return call_for_namesakes(d, partition);
    }
    d->call.file_system = d->binding->file_system;
    return &d->call;
}

static void conclude(struct binding_diagnosis *d, enum s3_binding_fault fault)
{
    d->fault = fault;
    d->step = DIAGNOSIS_DONE;
}

static void conclude_active(struct binding_diagnosis *d)
{
    conclude(d, d->has_buckets ? S3_BINDING_WORKS : S3_BINDING_INCOMPLETE);
}

/* The fault holds unless other files have taken the name. */
static void suspect(struct binding_diagnosis *d, enum s3_binding_fault fault, uint64_t removed_ms)
{
    d->fault = fault;
    d->removed_ms = removed_ms;
    d->step = DIAGNOSIS_SEARCH_NAME;
}

static void take_file_system(struct binding_diagnosis *d, const Fs__Result *result)
{
    const Fs__FileSystem *fs = result != NULL && result->error == 0 ? result->file_system : NULL;

    d->has_buckets = fs != NULL && fs->has_buckets;
    if (fs != NULL && fs->state == FS__STATE__REMOVED)
        suspect(d, S3_BINDING_FILE_SYSTEM_REMOVED, fs->removed_ms);
    else if (fs == NULL || fs->state != FS__STATE__ACTIVE)
        suspect(d, S3_BINDING_DELETED, 0);
    else if (d->binding->subvolume != 0)
        d->step = DIAGNOSIS_GET_SUBVOLUME;
    else
        conclude_active(d);
}

static void take_subvolume(struct binding_diagnosis *d, const Fs__Result *result)
{
    const Fs__Subvolume *s = result != NULL && result->error == 0 && result->n_subvolumes == 1 ? result->subvolumes[0] : NULL;

    if (result != NULL && result->error == FS_REMOVED) /* just now; the next diagnosis will tell */
        conclude(d, S3_BINDING_WORKS);
    else if (s != NULL && s->state == FS__STATE__ACTIVE)
        conclude_active(d);
    else if (s != NULL && s->state == FS__STATE__REMOVED && d->search.subvolume != NULL)
        suspect(d, S3_BINDING_SUBVOLUME_REMOVED, s->removed_ms);
    else
        suspect(d, S3_BINDING_DELETED, 0);
}

static void take_search_result(struct binding_diagnosis *d, const Fs__Result *result)
{
    const S3__Binding *found = &d->search.binding;

    if (result == NULL) {
        conclude(d, d->search.step == BINDING_GET_ENTRY ? S3_BINDING_NO_GATEWAY : d->fault);
        return;
    }
    bool goes_on = binding_search_take(&d->search, result);

    if (goes_on && d->search.step != BINDING_FOUND)
        return;
    bool has_same_system = found->file_system == d->binding->file_system;

    if (d->search.step >= BINDING_GET_CLONE_MARK) /* with the same ids, an undo has come in between */
        conclude(d, has_same_system && found->subvolume == d->binding->subvolume ? S3_BINDING_WORKS : S3_BINDING_REPLACED);
    else if (d->fault == S3_BINDING_DELETED || (d->search.step == BINDING_GET_SUBVOLUME && !has_same_system))
        conclude(d, S3_BINDING_DELETED); /* no undo succeeds while another file system has the name */
    else
        d->step = DIAGNOSIS_FIND_NAMESAKE;
}

/* An undo without a time would choose another one of that name, if that was removed later. */
static void take_namesakes(struct binding_diagnosis *d, const Fs__Result *result)
{
    bool has_namesake = result == NULL || result->error != 0;

    for (size_t i = 0; result != NULL && i < result->n_file_systems; i++) {
        const Fs__Entry *entry = result->file_systems[i];

        has_namesake |= strcmp(entry->name, d->search.file_system) == 0 && entry->id != d->binding->file_system;
    }
    for (size_t i = 0; result != NULL && d->search.subvolume != NULL && i < result->n_subvolumes; i++) {
        const Fs__Subvolume *s = result->subvolumes[i];

        has_namesake |= strcmp(s->name, d->search.subvolume) == 0 && s->id != d->binding->subvolume;
    }
    d->undo_since_s = has_namesake ? d->removed_ms / 1000 : 0;
    conclude(d, d->fault);
}

void binding_diagnosis_take(struct binding_diagnosis *d, const Fs__Result *result)
{
    switch (d->step) {
    case DIAGNOSIS_GET_FILE_SYSTEM:
        take_file_system(d, result);
        break;
    case DIAGNOSIS_GET_SUBVOLUME:
        take_subvolume(d, result);
        break;
    case DIAGNOSIS_SEARCH_NAME:
        take_search_result(d, result);
        break;
    default:
        CHECK(d->step == DIAGNOSIS_FIND_NAMESAKE);
        take_namesakes(d, result);
    }
}
