"""grpc.reflection, as grpcurl uses it: the descriptors are complete, and describe the API."""

import pytest
from google.protobuf import descriptor_pool

from harness.protobuf import bytes_field, read_fields
from harness.reflection import file_of, reflect

VERSIONS = ["v1", "v1alpha"]


@pytest.mark.parametrize("version", VERSIONS)
def test_all_services_are_described(client, version):
    (number, response), = reflect(client, version, bytes_field(7, b""))
    assert number == 6
    services = [next(read_fields(s))[1].decode() for _, s in read_fields(response)]
    assert {"etcdserverpb.KV", "etcdserverpb.Watch", "grpc.health.v1.Health"} <= set(services)
    pool = descriptor_pool.DescriptorPool()
    known = set()

    def add(file):
        for name in file.dependency:
            if name not in known:
                add(file_of(client, version, bytes_field(3, name.encode())))
        if file.name not in known:
            known.add(file.name)
            pool.Add(file)
    for service in services:
        add(file_of(client, version, bytes_field(4, service.encode())))
        pool.FindServiceByName(service)
    put = pool.FindServiceByName("etcdserverpb.KV").FindMethodByName("Put")
    assert [f.name for f in put.input_type.fields][:3] == ["key", "value", "lease"]
    compare = pool.FindMessageTypeByName("etcdserverpb.Compare")
    assert len(compare.oneofs) == 1 and len(compare.oneofs[0].fields) == 5
    assert compare.oneofs[0].name == "target_union"
    assert compare.enum_types_by_name["CompareTarget"].values_by_name["LEASE"].number == 4


def test_unknown_names_return_errors(client):
    responses = reflect(client, "v1", bytes_field(4, b"no.Such"), bytes_field(3, b"no.proto"), bytes_field(6, b"x"))
    assert [number for number, _ in responses] == [7, 7, 7]
