// Names the stable values, commands, metrics, environment variables and parts of the gRPC API.
import { execFileSync } from 'node:child_process'
import { join } from 'node:path'
import { createFileRegistry, type DescEnum, type DescMessage, fromBinary, ScalarType } from '@bufbuild/protobuf'
import { FileDescriptorSetSchema } from '@bufbuild/protobuf/wkt'
import type { Command } from 'commander'
import { levelOf } from '../../../cli/stability.js'
import { root } from '../project.js'
import { type Surface, surfaceOf } from './list.js'

export function stableCommands(program: Command): Surface {
  function* namesOf(command: Command, path: string): Generator<string> {
    if (levelOf(command) !== 'stable') return
    yield path
    for (const option of command.options.filter((each) => levelOf(command, each) === 'stable')) {
      const flags = [option.long, option.short].filter((flag) => flag !== undefined)
      yield* flags.map((flag) => `${path} ${flag}`)
      const choices = option.argChoices ?? []
      yield* flags.slice(0, 1).flatMap((flag) => choices.map((choice) => `${path} ${flag}=${choice}`))
    }
    for (const [at, { required }] of command.registeredArguments.entries()) {
      yield `${path} (with argument ${at + 1})`
      if (!required) yield `${path} (without argument ${at + 1})`
    }
    for (const subcommand of command.commands) yield* namesOf(subcommand, `${path} ${subcommand.name()}`)
  }
  return surfaceOf([...namesOf(program, `command ${program.name()}`)])
}

/**
 * Names the stable exports that exist at run time. The compiler's view does not change if a class is exported as a type only,
 * but deployed code then fails to load. `modules` has the exports of each import path.
 */
export function stableValues(types: Surface, modules: ReadonlyMap<string, object>): Surface {
  const names = [...modules].flatMap(([path, module]) => Object.keys(module).map((name) => `${path} ${name}`))
  return surfaceOf(names.filter((name) => types.has(name)).map((name) => `value ${name}`))
}

/** Returns the second column of each metric's row in docs/reference/metrics.md. Other tests compare the rows with the code. */
export function metricLevels(page: string): Map<string, string> {
  const rows = [...page.matchAll(/^\| `(holdfast_\w+)[^`]*` \| (.*?) \|/gm)]
  return new Map(rows.map(([, name, level]) => [name!, level!]))
}

export function stableMetrics(page: string): Surface {
  const stable = [...metricLevels(page)].filter(([, level]) => level === 'stable')
  return surfaceOf(stable.map(([name]) => `metric ${name}`))
}

/** Reads docs/reference/environment.md, which variables.test.ts compares with the code. */
export function stableVariables(page: string): Surface {
  const [forUsers] = page.split("## Holdfast's own tests")
  const rows = forUsers!
    .split('\n')
    .filter((line) => line.startsWith('| `') && !/\b(internal|experimental)\b/i.test(line))
  const names = rows.flatMap((row) => row.split('|')[1]!.match(/\w+/g) ?? [])
  return surfaceOf(names.map((name) => `variable ${name}`))
}

/**
 * Names the calls that the table of proto/README.md calls stable, and all that their messages contain. A name includes a
 * field's number and type, because the clients that users have generated depend on them.
 */
export function stableCalls(protoFolder: string, readme: string): Surface {
  const buf = join(root, 'node_modules/@bufbuild/buf/bin/buf')
  const bytes = execFileSync(process.execPath, [buf, 'build', protoFolder, '--as-file-descriptor-set', '-o', '-'])
  const file = createFileRegistry(fromBinary(FileDescriptorSetSchema, bytes)).getFile('holdfast/v1/holdfast.proto')!
  const stable: readonly string[] = /^\| stable \|(.*)/m.exec(readme)![1]!.match(/(?<=`)[\w.]+(?=`)/g) ?? []

  const names: string[] = []
  const types = new Set<DescMessage | DescEnum>()
  for (const { parent, name, methodKind, input, output } of file.services.flatMap(({ methods }) => methods)) {
    if (!stable.includes(parent.name) && !stable.includes(`${parent.name}.${name}`)) continue
    names.push(`${parent.typeName}.${name}(${input.name}): ${output.name}, ${methodKind}`)
    types.add(input).add(output)
  }
  for (const type of types) {
    if (type.kind === 'enum') {
      names.push(...type.values.map(({ name, number }) => `${type.typeName}.${name} = ${number}`))
      continue
    }
    for (const field of type.fields) {
      const inner = field.message ?? field.enum
      if (inner !== undefined) types.add(inner)
      const label = field.proto.proto3Optional ? 'optional' : field.fieldKind
      const typeName = inner?.name ?? ScalarType[field.scalar!].toLowerCase()
      names.push(`${type.typeName}.${field.name} = ${field.number}: ${label} ${typeName}`)
    }
  }
  return surfaceOf(names.map((name) => `grpc ${name}`))
}
