"""The gRPC server reflection service."""

from google.protobuf import descriptor_pb2

from harness.cluster import WAIT_S
from harness.protobuf import read_fields


def reflect(client, version, *requests):
    """Returns the response to each request, as (number, payload) of its result field."""
    stream = client.channel.stream_stream(
        f"/grpc.reflection.{version}.ServerReflection/ServerReflectionInfo")
    return [next(f for f in read_fields(response) if f[0] > 2)
            for response in stream(iter(requests), timeout=WAIT_S)]


def file_of(client, version, request):
    (number, response), = reflect(client, version, request)
    assert number == 4
    return descriptor_pb2.FileDescriptorProto.FromString(next(read_fields(response))[1])
