// Turns protobuf descriptors into TypeScript types and codecs. proto/README.md lists the type mapping and the
// annotations; docs/internals/decisions/0004-wire.md explains why we do not use the output of protoc-gen-es.
import { basename } from 'node:path'
import { createFileRegistry, fromBinary, ScalarType } from '@bufbuild/protobuf'
import { nestedTypes } from '@bufbuild/protobuf/reflect'
import { WireType } from '@bufbuild/protobuf/wire'
import { FileDescriptorSetSchema } from '@bufbuild/protobuf/wkt'

const { Varint, Bit64, LengthDelimited } = WireType

/**
 * Describes how one value is represented: its TypeScript type, wire type and default, an expression that reads it, and a
 * function that returns the statement that writes it. `read` and `write` name methods of `Reader` and `Writer`.
 */
function scalar(type, wireType, zero, read, write = read) {
  return { type, wireType, zero, read: `reader.${read}()`, write: (tag, value) => `writer.${write}(${tag}, ${value})` }
}

const SCALARS = {
  [ScalarType.UINT64]: scalar('number', Varint, '0', 'uint', 'optionalUint'),
  [ScalarType.SINT64]: scalar('number', Varint, '0', 'signed'),
  [ScalarType.FIXED64]: scalar('number', Bit64, '0', 'fixed', 'optionalFixed'),
  [ScalarType.BOOL]: scalar('boolean', Varint, 'false', 'flag', 'optionalFlag'),
  [ScalarType.STRING]: scalar('string', LengthDelimited, "''", 'utf8'),
  [ScalarType.BYTES]: scalar('Uint8Array', LengthDelimited, 'wire.EMPTY_BYTES', 'copy', 'bytes'),
}
const BINARY_STRING = scalar('string', LengthDelimited, "''", 'latin1')

/** Returns one module for each file of an encoded FileDescriptorSet, which must include comments. */
export function emitModules(descriptorSet) {
  const { files } = createFileRegistry(fromBinary(FileDescriptorSetSchema, descriptorSet))
  return [...files].map((file) => ({ name: `${moduleName(file)}.ts`, source: emitFile(file) }))
}

function emitFile(file) {
  const body = [...nestedTypes(file)].flatMap((declaration) => ['', ...emitDeclaration(declaration)]).join('\n')
  const imports = [
    ['wire', '../wire/runtime.js'],
    ['validators', '../wire/validators.js'],
    ...file.dependencies.map((dependency) => [moduleName(dependency), `./${moduleName(dependency)}.js`]),
  ]
  return [
    `// Generated from proto/${file.proto.name} by tools/lib/generate.mjs. Do not edit.`,
    ...imports
      .filter(([name]) => body.includes(`${name}.`))
      .map(([name, path]) => `import * as ${name} from '${path}'`),
    `${body}\n`,
  ].join('\n')
}

function emitDeclaration(declaration) {
  if (declaration.kind === 'service') return emitService(declaration)
  if (declaration.kind === 'enum') return emitEnum(declaration)
  if (isHandWritten(declaration)) return emitTags(declaration)
  const isUnion = declaration.members.length === 1 && declaration.oneofs.length === 1
  return [...emitTags(declaration), ...(isUnion ? emitUnion(declaration) : emitRecord(declaration))]
}

function emitService(service) {
  const codecOf = (message) => (isHandWritten(message) ? 'null' : nameOf(message, service.file))
  const methods = service.methods.flatMap(({ localName, name, proto, input, output }) => [
    `  ${localName}: {`,
    `    path: '/${service.typeName}/${name}',`,
    `    request: ${codecOf(input)}, requestStream: ${proto.clientStreaming},`,
    `    response: ${codecOf(output)}, responseStream: ${proto.serverStreaming},`,
    '  },',
  ])
  return [`export const ${service.name} = {`, ...methods, '}']
}

function emitEnum(declaration) {
  const name = nameOf(declaration)
  const literals = declaration.values.map((value, index) => {
    if (value.number !== index) throw new Error(`${value} must have number ${index}: enums are numbered without gaps`)
    return `'${value.localName.toLowerCase().replace(/_(.)/g, (_, letter) => letter.toUpperCase())}'`
  })
  return [
    `export type ${name} = ${literals.join(' | ')}`,
    `export const ${name}: readonly ${name}[] = [${literals.join(', ')}]`,
  ]
}

function emitTags(message) {
  const tags = message.fields.map(describeField).map(({ name, tag }) => `${name}: ${tag}`)
  return [`export const ${nameOf(message)}Tags = { ${tags.join(', ')} }`]
}

function emitRecord(message) {
  const name = nameOf(message)
  const fields = message.fields.map(describeField)
  const properties = fields.map((field) => `  readonly ${field.name}${field.mayBeOmitted ? '?' : ''}: ${field.type}`)
  const write = fields.map((field) => field.write)
  return [`export interface ${name} {`, ...properties, '}', ...emitCodec(name, write, readRecord(message, 'return'))]
}

/**
 * Returns statements that read the fields of `message` and build one object literal. `target` is what precedes the
 * literal, and `extra` are additional properties.
 */
function readRecord(message, target, extra = []) {
  const fields = message.fields.map(describeField)
  const properties = [...extra, ...fields.map((field) => `${field.name}: ${field.result}`)]
  const literal = `{ ${properties.join(', ')} }`
  const { check } = annotationsOf(message)
  return [
    ...fields.map((field) => field.declaration),
    ...readLoop(fields.flatMap((field) => field.cases)),
    `${target} ${check ? `validators.${check}(${literal})` : literal}`,
  ]
}

/** A message that consists of one `oneof` becomes a discriminated union. The name of the oneof is the discriminant. */
function emitUnion(message) {
  const name = nameOf(message)
  const discriminant = message.oneofs[0].localName
  const variants = message.fields.map((field) => describeVariant(field, `${discriminant}: '${field.localName}'`))
  const skipsUnknown = annotationsOf(message).unknown === 'skip'
  const write = [`switch (message.${discriminant}) {`, ...indent(variants.map((variant) => variant.write)), '}']
  const read = [
    `let result: ${name} | null = null`,
    ...readLoop(variants.flatMap((variant) => variant.cases)),
    skipsUnknown ? 'return result' : `return wire.required(result, '${message.name}.${discriminant}')`,
  ]
  return [
    `export type ${name} =`,
    ...variants.map(({ type }) => `  | ${type}`),
    ...emitCodec(name, write, read, skipsUnknown ? `${name} | null` : name),
  ]
}

/** The fields of a message variant stand beside the discriminant; a scalar variant has one field of its own name. */
function describeVariant(field, discriminant) {
  const { name, tag, value, checkedType, checked } = describeField(field)
  if (field.message === undefined) {
    return {
      type: `{ readonly ${discriminant}; readonly ${name}: ${checkedType} }`,
      write: `case '${name}': return ${value.write(tag, `message.${name}`)}`,
      cases: [`case ${tag}: result = { ${discriminant}, ${name}: ${checked(value.read)} }; break`],
    }
  }
  // The fields are read inline, because a literal is several times cheaper than spreading a decoded message.
  const read = readRecord(field.message, 'result =', [discriminant])
  return {
    type: `({ readonly ${discriminant} } & ${value.type})`,
    write: `case '${name}': return ${value.write(tag, 'message')}`,
    cases: [
      `case ${tag}: {`,
      ...indent(['const outer = reader.enter()', ...read, 'reader.leave(outer)', 'break']),
      '}',
    ],
  }
}

function emitCodec(name, write, read, decodedType = name) {
  const parameters = write.length > 0 ? 'writer, message' : ''
  return [
    `export const ${name}: wire.MessageCodec<${name}, ${decodedType}> = {`,
    ...indent([`write(${parameters}) {`, ...indent(write), '},', 'read(reader) {', ...indent(read), '},']),
    '}',
  ]
}

function readLoop(cases) {
  const dispatch = ['switch (tag) {', ...indent([...cases, 'default: reader.skip()']), '}']
  return ['for (let tag = reader.next(); tag !== 0; tag = reader.next()) {', ...indent(dispatch), '}']
}

/**
 * Returns the code for one field: its `type`, the statement to `write` it, and for reading the `declaration` of a local
 * variable, the `cases` that fill it, and the validated `result`.
 */
function describeField(field) {
  const name = field.localName
  const label = `'${field.parent.name}.${field.name}'`
  const check = annotationsOf(field).check ?? (field.scalar === ScalarType.FIXED64 ? 'version' : null)
  const value = describeValue(field, label, check)
  const tag = field.number * 8 + value.wireType
  const checks = check?.split(', ') ?? []
  const checkedType = check ? `ReturnType<typeof validators.${checks[0]}>` : value.type
  const checked = (expression) => checks.reduce((inner, next) => `validators.${next}(${inner}, ${label})`, expression)
  const local = `$${name}`
  const property = `message.${name}`
  const common = { name, tag, value, checkedType, checked }

  if (field.fieldKind === 'list') {
    const push = `${local}.push(${checked(value.read)})`
    const packed = `case ${field.number * 8 + LengthDelimited}: reader.packed(() => ${push}); break`
    return {
      ...common,
      type: `readonly ${checkedType}[]`,
      write: `for (const item of ${property}) ${value.write(tag, 'item')}`,
      declaration: `const ${local}: ${checkedType}[] = []`,
      cases: [`case ${tag}: ${push}; break`, ...(value.wireType === LengthDelimited ? [] : [packed])],
      result: local,
    }
  }
  if (annotationsOf(field).absent === 'undefined') {
    return {
      ...common,
      mayBeOmitted: true,
      type: `${checkedType} | undefined`,
      write: `if (${property} !== undefined) ${value.write(tag, property)}`,
      declaration: `let ${local}: ${checkedType} | undefined`,
      cases: [`case ${tag}: ${local} = ${checked(value.read)}; break`],
      result: local,
    }
  }
  const isOptional = field.proto.proto3Optional || field.oneof !== undefined
  if (isOptional || field.message !== undefined) {
    return {
      ...common,
      type: isOptional ? `${checkedType} | null` : checkedType,
      write: `${isOptional ? `if (${property} !== null) ` : ''}${value.write(tag, property)}`,
      declaration: `let ${local}: ${checkedType} | null = null`,
      cases: [`case ${tag}: ${local} = ${checked(value.read)}; break`],
      result: isOptional ? local : `wire.required(${local}, ${label})`,
    }
  }
  const unlessZero = value.wireType === LengthDelimited ? '' : `if (${property} !== ${value.zero}) `
  // The validator runs last, so that it also sees the default value of an omitted field.
  return {
    ...common,
    type: checkedType,
    write: `${unlessZero}${value.write(tag, property)}`,
    declaration: `let ${local}: ${value.type} = ${value.zero}`,
    cases: [`case ${tag}: ${local} = ${value.read}; break`],
    result: checked(local),
  }
}

/** Like `scalar`, for one value of any field. */
function describeValue(field, label, check) {
  if (field.fieldKind === 'map') throw new Error(`${field} is a map: use a repeated message instead`)
  if (field.message !== undefined) {
    const type = nameOf(field.message, field.parent.file)
    const write = (tag, value) => `writer.message(${tag}, ${type}, ${value})`
    return { type, wireType: LengthDelimited, read: `reader.message(${type})`, write }
  }
  if (field.enum !== undefined) {
    const type = nameOf(field.enum, field.parent.file)
    const write = (tag, value) => `writer.optionalUint(${tag}, ${type}.indexOf(${value}))`
    return {
      type,
      wireType: Varint,
      zero: `${type}[0]!`,
      read: `wire.enumValue(${type}, reader.uint(), ${label})`,
      write,
    }
  }
  if (field.scalar === ScalarType.BYTES && check) return BINARY_STRING
  if (field.scalar in SCALARS) return SCALARS[field.scalar]
  throw new Error(`${field} has an unsupported type: use uint64, sint64, fixed64, bool, string or bytes`)
}

/** Parses the comment at the end of a declaration's line. A typo throws, as it would silently disable a validator. */
function annotationsOf(declaration) {
  const comment = trailingCommentOf(declaration)
  if (!comment) return {}
  const [, name, value] = /^(check|codec|unknown|permission|absent): (.+)$/.exec(comment) ?? []
  if (name === undefined) throw new Error(`${declaration} has an unknown annotation "${comment}": see proto/README.md`)
  return { [name]: value }
}

function trailingCommentOf(declaration) {
  const path = sourcePathOf(declaration).join()
  const { location } = (declaration.parent ?? declaration).file.proto.sourceCodeInfo
  return location.find((candidate) => candidate.path.join() === path).trailingComments.trim()
}

/** The path of a message or field in SourceCodeInfo: alternating field numbers of descriptor.proto and list indexes. */
function sourcePathOf({ kind, parent, file, proto }) {
  if (kind === 'field') return [...sourcePathOf(parent), 2, parent.proto.field.indexOf(proto)]
  if (parent !== undefined) return [...sourcePathOf(parent), 3, parent.proto.nestedType.indexOf(proto)]
  return [4, file.proto.messageType.indexOf(proto)]
}

function isHandWritten(message) {
  return annotationsOf(message).codec === 'hand-written'
}

/** The TypeScript name of a message or enum, as seen from the module of `file`. `Outer.Inner` becomes `Outer_Inner`. */
function nameOf(declaration, file = declaration.file) {
  const name = declaration.typeName.slice(declaration.file.proto.package.length + 1).replaceAll('.', '_')
  return declaration.file === file ? name : `${moduleName(declaration.file)}.${name}`
}

function moduleName(file) {
  return basename(file.name)
}

function indent(lines) {
  return lines.map((line) => `  ${line}`)
}
