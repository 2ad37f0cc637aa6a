/* grpc.reflection.v1.ServerReflection, and v1alpha, which is the same: tools such as grpcurl ask
 * which services exist, and what their messages look like.
 *
 * The answers are made from the table of methods and the descriptors of their messages. There is
 * one file for each package, with the package's name. The names of oneofs are not known here: they
 * get generated names, which never appear on the wire. */
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include "descriptor.pb-c.h"
#include "reflection.pb-c.h"
#include "server/services/handlers.h"

enum {
    TYPES_MAX = 512,
    NAME_BYTES_MAX = 160,
    PACKAGES_MAX = 16,
    ONEOFS_MAX = 4,
    CACHE_BYTES_MAX = 4 << 20,
    WAITING_BYTES_MAX = 1 << 20, /* of answers that the client has not taken yet */
};

/* Messages and enums that the methods use, each listed once. */
struct type {
    const ProtobufCMessageDescriptor *message; /* or */
    const ProtobufCEnumDescriptor *enumeration;
};

struct types {
    struct arena *arena;
    bool is_full; /* out of memory, or TYPES_MAX reached */
    size_t count;
    struct type list[TYPES_MAX];
};

static void *take(struct types *t, size_t size)
{
    void *p = t->is_full ? NULL : arena_zalloc(t->arena, size);
    t->is_full |= !p;
    return p;
}

PRINTF_FORMAT(2, 3) static char *name_make(struct types *t, const char *format, ...)
{
    char *name = take(t, NAME_BYTES_MAX);
    va_list args;
    va_start(args, format);
    if (name)
        vsnprintf(name, NAME_BYTES_MAX, format, args);
    va_end(args);
    return name;
}

static void types_add(struct types *t, struct type type)
{
    for (size_t i = 0; i < t->count; i++) {
        if (t->list[i].message == type.message && t->list[i].enumeration == type.enumeration)
            return;
    }
    if (t->count == TYPES_MAX)
        t->is_full = true;
    else
        t->list[t->count++] = type;
}

/* Breadth first: types that are added are examined later. */
static void types_find(struct types *t)
{
    size_t count;
    const struct api_method *methods = service_methods(&count);
    for (size_t i = 0; i < count; i++) {
        types_add(t, (struct type){ .message = methods[i].request });
        types_add(t, (struct type){ .message = methods[i].response });
    }
    for (size_t i = 0; i < t->count; i++) {
        const ProtobufCMessageDescriptor *m = t->list[i].message;
        for (unsigned f = 0; m && f < m->n_fields; f++) {
            if (m->fields[f].type == PROTOBUF_C_TYPE_MESSAGE)
                types_add(t, (struct type){ .message = m->fields[f].descriptor });
            else if (m->fields[f].type == PROTOBUF_C_TYPE_ENUM)
                types_add(t, (struct type){ .enumeration = m->fields[f].descriptor });
        }
    }
}

/* ---- descriptors, as protobuf describes itself ---- */

static int32_t type_number(ProtobufCType type)
{
    switch (type) {
    case PROTOBUF_C_TYPE_DOUBLE:
        return 1;
    case PROTOBUF_C_TYPE_FLOAT:
        return 2;
    case PROTOBUF_C_TYPE_INT64:
        return 3;
    case PROTOBUF_C_TYPE_UINT64:
        return 4;
    case PROTOBUF_C_TYPE_INT32:
        return 5;
    case PROTOBUF_C_TYPE_FIXED64:
        return 6;
    case PROTOBUF_C_TYPE_FIXED32:
        return 7;
    case PROTOBUF_C_TYPE_BOOL:
        return 8;
    case PROTOBUF_C_TYPE_STRING:
        return 9;
    case PROTOBUF_C_TYPE_MESSAGE:
        return 11;
    case PROTOBUF_C_TYPE_BYTES:
        return 12;
    case PROTOBUF_C_TYPE_UINT32:
        return 13;
    case PROTOBUF_C_TYPE_ENUM:
        return 14;
    case PROTOBUF_C_TYPE_SFIXED32:
        return 15;
    case PROTOBUF_C_TYPE_SFIXED64:
        return 16;
    case PROTOBUF_C_TYPE_SINT32:
        return 17;
    case PROTOBUF_C_TYPE_SINT64:
        return 18;
    }
    return 0;
}

static Google__Protobuf__EnumDescriptorProto *enum_describe(struct types *t,
                                                            const ProtobufCEnumDescriptor *e)
{
    Google__Protobuf__EnumDescriptorProto *d = take(t, sizeof *d);
    Google__Protobuf__EnumValueDescriptorProto *values = take(t, e->n_values * sizeof *values);
    void **list = take(t, e->n_values * sizeof(void *));
    if (!list)
        return NULL;
    google__protobuf__enum_descriptor_proto__init(d);
    d->name = (char *)(uintptr_t)e->short_name;
    for (unsigned i = 0; i < e->n_values; i++) {
        google__protobuf__enum_value_descriptor_proto__init(&values[i]);
        values[i].name = (char *)(uintptr_t)e->values[i].name;
        values[i].has_number = true;
        values[i].number = e->values[i].value;
        list[i] = &values[i];
    }
    d->value = (Google__Protobuf__EnumValueDescriptorProto **)list;
    d->n_value = e->n_values;
    return d;
}

/* Fields of one oneof share the struct member that says which of them is set. */
static void oneof_note(struct types *t, Google__Protobuf__DescriptorProto *message,
                       unsigned places[ONEOFS_MAX], const ProtobufCFieldDescriptor *f,
                       Google__Protobuf__FieldDescriptorProto *field)
{
    size_t i = 0;
    while (i < message->n_oneof_decl && places[i] != f->quantifier_offset)
        i++;
    if (i == ONEOFS_MAX)
        return;
    if (i == message->n_oneof_decl) {
        Google__Protobuf__OneofDescriptorProto *oneof = take(t, sizeof *oneof);
        if (!oneof)
            return;
        google__protobuf__oneof_descriptor_proto__init(oneof);
        oneof->name = name_make(t, "oneof_%u", f->id);
        message->oneof_decl[message->n_oneof_decl++] = oneof;
        places[i] = f->quantifier_offset;
    }
    field->has_oneof_index = true;
    field->oneof_index = (int32_t)i;
}

static void field_describe(struct types *t, const ProtobufCFieldDescriptor *f,
                           Google__Protobuf__FieldDescriptorProto *d)
{
    google__protobuf__field_descriptor_proto__init(d);
    d->name = (char *)(uintptr_t)f->name;
    d->has_number = d->has_label = d->has_type = true;
    d->number = (int32_t)f->id;
    d->label = f->label == PROTOBUF_C_LABEL_REPEATED ? 3 : 1;
    d->type = type_number(f->type);
    if (f->type == PROTOBUF_C_TYPE_MESSAGE)
        d->type_name =
            name_make(t, ".%s", ((const ProtobufCMessageDescriptor *)f->descriptor)->name);
    if (f->type == PROTOBUF_C_TYPE_ENUM)
        d->type_name = name_make(t, ".%s", ((const ProtobufCEnumDescriptor *)f->descriptor)->name);
}

/* Whether a name such as "package.Outer.Inner" is directly or indirectly inside "package.Outer". */
static bool is_within(const char *name, const char *outer)
{
    size_t size = strlen(outer);
    return strncmp(name, outer, size) == 0 && name[size] == '.' && !strchr(name + size + 1, '.');
}

/* The enums that stand in this message or, by its name, in a package. */
static Google__Protobuf__EnumDescriptorProto **enums_within(struct types *t, const char *outer,
                                                            size_t *ret_count)
{
    Google__Protobuf__EnumDescriptorProto **list = take(t, t->count * sizeof(void *));
    *ret_count = 0;
    for (size_t i = 0; i < t->count && !t->is_full; i++) {
        const ProtobufCEnumDescriptor *e = t->list[i].enumeration;
        if (e && is_within(e->name, outer))
            list[(*ret_count)++] = enum_describe(t, e);
    }
    return list;
}

static Google__Protobuf__DescriptorProto *message_describe(struct types *t,
                                                           const ProtobufCMessageDescriptor *m)
{
    unsigned places[ONEOFS_MAX];
    Google__Protobuf__DescriptorProto *d = take(t, sizeof *d);
    Google__Protobuf__FieldDescriptorProto *fields = take(t, (m->n_fields + 1) * sizeof *fields);
    void **list = take(t, (m->n_fields + 1) * sizeof(void *));
    void **oneofs = take(t, ONEOFS_MAX * sizeof(void *));
    if (!oneofs)
        return NULL;
    google__protobuf__descriptor_proto__init(d);
    d->name = (char *)(uintptr_t)m->short_name;
    d->oneof_decl = (Google__Protobuf__OneofDescriptorProto **)oneofs;
    for (unsigned i = 0; i < m->n_fields; i++) {
        field_describe(t, &m->fields[i], &fields[i]);
        if (m->fields[i].flags & PROTOBUF_C_FIELD_FLAG_ONEOF)
            oneof_note(t, d, places, &m->fields[i], &fields[i]);
        list[i] = &fields[i];
    }
    d->field = (Google__Protobuf__FieldDescriptorProto **)list;
    d->n_field = m->n_fields;
    d->enum_type = enums_within(t, m->name, &d->n_enum_type);
    return d;
}

/* ---- files ---- */

/* Finds the service of "/package.Service/Method", and whether it belongs to the package. */
static bool service_of(const char *path, const char *package, struct slice *ret_service)
{
    size_t size = strlen(package);
    if (strncmp(path + 1, package, size) != 0 || path[1 + size] != '.')
        return false;
    const char *service = path + 2 + size;
    *ret_service = slice_of(service, strcspn(service, "/"));
    return memchr(service, '.', ret_service->size) == NULL;
}

static void method_describe(struct types *t, const struct api_method *m,
                            Google__Protobuf__ServiceDescriptorProto *service)
{
    Google__Protobuf__MethodDescriptorProto *d = take(t, sizeof *d);
    if (!d)
        return;
    google__protobuf__method_descriptor_proto__init(d);
    d->name = (char *)(uintptr_t)(strrchr(m->grpc_path, '/') + 1);
    d->input_type = name_make(t, ".%s", m->request->name);
    d->output_type = name_make(t, ".%s", m->response->name);
    d->has_client_streaming = m->traits & API_CLIENT_STREAMS;
    d->client_streaming = d->has_client_streaming;
    d->has_server_streaming = m->traits & API_SERVER_STREAMS;
    d->server_streaming = d->has_server_streaming;
    service->method[service->n_method++] = d;
}

/* Methods are sorted by path, so those of one service are adjacent. */
static void services_describe(struct types *t, Google__Protobuf__FileDescriptorProto *file)
{
    size_t count;
    const struct api_method *methods = service_methods(&count);
    Google__Protobuf__ServiceDescriptorProto *service = NULL;
    file->service = take(t, count * sizeof(void *));
    for (size_t i = 0; i < count && !t->is_full; i++) {
        struct slice name;
        if (!service_of(methods[i].grpc_path, file->package, &name))
            continue;
        if (!service || !slice_equal(slice_of_text(service->name), name)) {
            service = take(t, sizeof *service);
            void **list = take(t, count * sizeof(void *));
            if (!list)
                return;
            google__protobuf__service_descriptor_proto__init(service);
            service->name = name_make(t, "%.*s", (int)name.size, (const char *)name.data);
            service->method = (Google__Protobuf__MethodDescriptorProto **)list;
            file->service[file->n_service++] = service;
        }
        method_describe(t, &methods[i], service);
    }
}

static const char *package_of(const struct type *type)
{
    return type->message ? type->message->package_name : type->enumeration->package_name;
}

static bool has_text(char *const *list, size_t count, const char *text, const char *ending)
{
    size_t size = strlen(text);
    for (size_t i = 0; i < count; i++) {
        if (strncmp(list[i], text, size) == 0 && strcmp(list[i] + size, ending) == 0)
            return true;
    }
    return false;
}

/* Lists the files of the packages whose messages this package uses. */
static void dependencies_describe(struct types *t, Google__Protobuf__FileDescriptorProto *file)
{
    file->dependency = take(t, PACKAGES_MAX * sizeof(char *));
    for (size_t i = 0; i < t->count && !t->is_full; i++) {
        const ProtobufCMessageDescriptor *m = t->list[i].message;
        if (!m || strcmp(m->package_name, file->package) != 0)
            continue;
        for (unsigned f = 0; f < m->n_fields; f++) {
            if (m->fields[f].type != PROTOBUF_C_TYPE_MESSAGE)
                continue;
            const char *other =
                ((const ProtobufCMessageDescriptor *)m->fields[f].descriptor)->package_name;
            if (strcmp(other, file->package) != 0 && file->n_dependency < PACKAGES_MAX &&
                !has_text(file->dependency, file->n_dependency, other, ".proto"))
                file->dependency[file->n_dependency++] = name_make(t, "%s.proto", other);
        }
    }
}

static bool file_describe(struct types *t, const char *package, struct slice *ret_packed)
{
    Google__Protobuf__FileDescriptorProto file = GOOGLE__PROTOBUF__FILE_DESCRIPTOR_PROTO__INIT;
    file.name = name_make(t, "%s.proto", package);
    file.package = (char *)(uintptr_t)package;
    file.syntax = (char *)(uintptr_t) "proto3";
    file.message_type = take(t, t->count * sizeof(void *));
    for (size_t i = 0; i < t->count && !t->is_full; i++) {
        const ProtobufCMessageDescriptor *m = t->list[i].message;
        if (m && strcmp(m->package_name, package) == 0)
            file.message_type[file.n_message_type++] = message_describe(t, m);
    }
    file.enum_type = enums_within(t, package, &file.n_enum_type);
    services_describe(t, &file);
    dependencies_describe(t, &file);
    uint8_t *packed =
        t->is_full ? NULL
                   : take(t, google__protobuf__file_descriptor_proto__get_packed_size(&file));
    if (packed)
        *ret_packed =
            slice_of(packed, google__protobuf__file_descriptor_proto__pack(&file, packed));
    return packed != NULL;
}

/* ---- the cache ---- */

/* Anyone may ask, so nothing is computed twice. */
struct reflection {
    struct arena arena;
    struct types types;
    size_t file_count;
    struct {
        const char *package;
        struct slice packed;
    } files[PACKAGES_MAX];
};

static struct reflection *reflection_of(struct services *s)
{
    if (!s->reflection && (s->reflection = calloc(1, sizeof *s->reflection))) {
        arena_init(&s->reflection->arena, CACHE_BYTES_MAX);
        types_find(&s->reflection->types);
    }
    return s->reflection;
}

void service_reflection_free(struct reflection *reflection)
{
    if (reflection)
        arena_done(&reflection->arena);
    free(reflection);
}

static bool file_of(struct reflection *cache, const char *package, struct slice *ret_packed)
{
    for (size_t i = 0; i < cache->file_count; i++) {
        *ret_packed = cache->files[i].packed;
        if (strcmp(cache->files[i].package, package) == 0)
            return true;
    }
    struct slice packed;
    if (cache->file_count == PACKAGES_MAX || !file_describe(&cache->types, package, &packed) ||
        !arena_copy(&cache->arena, packed, ret_packed))
        return false;
    cache->files[cache->file_count].package = package;
    cache->files[cache->file_count++].packed = *ret_packed;
    return true;
}

/* ---- requests ---- */

/* The symbol itself, or something in it. */
static bool names(const char *symbol, struct slice name)
{
    return strncmp(symbol, (const char *)name.data, name.size) == 0 &&
           (symbol[name.size] == '\0' || symbol[name.size] == '.');
}

/* The package of a symbol: "package.Service", "package.Message.Enum"; or NULL. */
static const char *package_find(const struct types *t, const char *symbol)
{
    size_t count;
    const struct api_method *methods = service_methods(&count);
    for (size_t i = 0; i < count; i++) {
        const char *service = methods[i].grpc_path + 1;
        const char *package = methods[i].request->package_name;
        struct slice name;
        if (names(symbol, slice_of(service, strcspn(service, "/"))) &&
            service_of(methods[i].grpc_path, package, &name))
            return package;
    }
    for (size_t i = 0; i < t->count; i++) {
        const char *name =
            t->list[i].message ? t->list[i].message->name : t->list[i].enumeration->name;
        if (names(symbol, slice_of_text(name)))
            return package_of(&t->list[i]);
    }
    return NULL;
}

static const char *package_of_file(const struct types *t, const char *file)
{
    for (size_t i = 0; i < t->count; i++) {
        const char *package = package_of(&t->list[i]);
        size_t size = strlen(package);
        if (strncmp(file, package, size) == 0 && strcmp(file + size, ".proto") == 0)
            return package;
    }
    return NULL;
}

static void list_services(struct types *t, Grpc__Reflection__V1__ListServiceResponse *list)
{
    size_t count;
    const struct api_method *methods = service_methods(&count);
    list->service = take(t, count * sizeof(void *));
    const char *last = "";
    for (size_t i = 0; i < count && !t->is_full; i++) {
        size_t size = strcspn(methods[i].grpc_path + 1, "/");
        if (strncmp(last, methods[i].grpc_path + 1, size) == 0 && last[size] == '\0')
            continue;
        Grpc__Reflection__V1__ServiceResponse *service = take(t, sizeof *service);
        if (!service)
            return;
        grpc__reflection__v1__service_response__init(service);
        service->name = name_make(t, "%.*s", (int)size, methods[i].grpc_path + 1);
        last = service->name ? service->name : "";
        list->service[list->n_service++] = service;
    }
}

static void reply(struct api_call *call, struct types *t,
                  const Grpc__Reflection__V1__ServerReflectionRequest *r, const char *package)
{
    Grpc__Reflection__V1__ServerReflectionResponse response =
        GRPC__REFLECTION__V1__SERVER_REFLECTION_RESPONSE__INIT;
    Grpc__Reflection__V1__FileDescriptorResponse files =
        GRPC__REFLECTION__V1__FILE_DESCRIPTOR_RESPONSE__INIT;
    Grpc__Reflection__V1__ListServiceResponse services =
        GRPC__REFLECTION__V1__LIST_SERVICE_RESPONSE__INIT;
    Grpc__Reflection__V1__ErrorResponse error = GRPC__REFLECTION__V1__ERROR_RESPONSE__INIT;
    struct slice packed;
    ProtobufCBinaryData file;
    response.valid_host = r->host;
    response.original_request = (Grpc__Reflection__V1__ServerReflectionRequest *)(uintptr_t)r;
    if (r->message_request_case ==
        GRPC__REFLECTION__V1__SERVER_REFLECTION_REQUEST__MESSAGE_REQUEST_LIST_SERVICES) {
        list_services(t, &services);
        response.message_response_case =
            GRPC__REFLECTION__V1__SERVER_REFLECTION_RESPONSE__MESSAGE_RESPONSE_LIST_SERVICES_RESPONSE;
        response.list_services_response = &services;
    } else if (package && file_of(services_of(call)->reflection, package, &packed)) {
        file = (ProtobufCBinaryData){ packed.size, (uint8_t *)(uintptr_t)packed.data };
        files.file_descriptor_proto = &file;
        files.n_file_descriptor_proto = 1;
        response.message_response_case =
            GRPC__REFLECTION__V1__SERVER_REFLECTION_RESPONSE__MESSAGE_RESPONSE_FILE_DESCRIPTOR_RESPONSE;
        response.file_descriptor_response = &files;
    } else {
        error.error_code = GRPC_NOT_FOUND;
        error.error_message = (char *)(uintptr_t) "not found";
        response.message_response_case =
            GRPC__REFLECTION__V1__SERVER_REFLECTION_RESPONSE__MESSAGE_RESPONSE_ERROR_RESPONSE;
        response.error_response = &error;
    }
    if (t->is_full || !api_call_send(call, &response.base))
        api_call_finish(call, ETCD_E_TOO_MANY_REQUESTS);
}

void service_reflection(struct api_call *call, const ProtobufCMessage *request)
{
    const Grpc__Reflection__V1__ServerReflectionRequest *r =
        (const Grpc__Reflection__V1__ServerReflectionRequest *)request;
    struct reflection *cache = reflection_of(services_of(call));
    if (!cache || api_call_waiting_bytes(call) > WAITING_BYTES_MAX) {
        api_call_finish(call, ETCD_E_TOO_MANY_REQUESTS);
        return;
    }
    struct types *t = &cache->types;
    t->arena = &call->api->stream_request; /* valid as long as the handler runs */
    t->is_full = t->count == TYPES_MAX;
    const char *package = NULL;
    if (r->message_request_case ==
        GRPC__REFLECTION__V1__SERVER_REFLECTION_REQUEST__MESSAGE_REQUEST_FILE_BY_FILENAME)
        package = package_of_file(t, r->file_by_filename);
    if (r->message_request_case ==
        GRPC__REFLECTION__V1__SERVER_REFLECTION_REQUEST__MESSAGE_REQUEST_FILE_CONTAINING_SYMBOL)
        package = package_find(t, r->file_containing_symbol);
    reply(call, t, r, package);
}

void service_reflection_end(struct api_call *call)
{
    api_call_finish(call, ETCD_OK);
}
