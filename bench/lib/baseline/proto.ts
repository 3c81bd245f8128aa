import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type GrpcObject, loadPackageDefinition, type ServiceClientConstructor } from '@grpc/grpc-js'
import { loadSync } from '@grpc/proto-loader'

const PROTO = `
syntax = "proto3";
package baseline;
message Request { uint32 id = 1; bytes key = 2; bytes value = 3; bool read = 4; }
message Requests { repeated Request requests = 1; }
message Response { uint32 id = 1; bytes value = 2; }
message Responses { repeated Response responses = 1; }
message Append { uint64 first = 1; repeated bytes records = 2; uint64 committed = 3; }
message AppendAck { uint64 last_index = 1; }
service Node {
  rpc Serve(stream Requests) returns (stream Responses);
  rpc Replicate(stream Append) returns (stream AppendAck);
}`

/** Loads the baseline's gRPC service. proto-loader reads only files, so the definition goes through a temporary one. */
export function loadBaselineService(): ServiceClientConstructor {
  const directory = mkdtempSync(join(tmpdir(), 'baseline-proto-'))
  const file = join(directory, 'baseline.proto')
  writeFileSync(file, PROTO)
  const definition = loadSync(file, { longs: Number, defaults: true })
  rmSync(directory, { recursive: true })
  return (loadPackageDefinition(definition).baseline as GrpcObject).Node as ServiceClientConstructor
}
