// The public API has types of these two modules, which are no products. With
// `MemberImportVisibility`, an application sees their members only through a re-export. Naming one
// type of each keeps their other names out of the application's scope.
@_exported import struct EtcdMessages.Mvccpb_KeyValue
@_exported import enum EtcdWire.GRPCStatusCode
