/** Reads what the packaging needs to know from the syntax of a module. */
import { readFileSync } from 'node:fs'
import { dirname, extname } from 'node:path'
import type { ESTree } from 'rolldown/utils'
import { HoldfastError } from '../../../common/base/errors.js'
import { FileCache } from './file-cache.js'
import { readPackageJson, scopesOf } from './packages.js'

export interface References {
  /** What the module imports or requires. */
  readonly specifiers: ReadonlySet<string>
  /** Its other strings. Any of them may name a file or a package. */
  readonly strings: ReadonlySet<string>
  /** Those of the strings that certainly name a path, as in `new URL('public', import.meta.url)`. */
  readonly paths: ReadonlySet<string>
  /** How each of its computed specifiers begins, such as `./plugins/`. An unknown beginning is empty. */
  readonly prefixes: ReadonlySet<string>
  /** Whether it uses its own location, such as `__dirname`. */
  readonly locatesItself: boolean
  readonly listsFiles: boolean
  /** Whether it looks for the extension of TypeScript, and not for that of JavaScript. */
  readonly readsSources: boolean
}

const knownReferences = new FileCache<References>()

/** Loads the compiler, which only a deploy needs. */
export async function loadRolldown() {
  try {
    const [{ build }, { parseSync, Visitor }] = await Promise.all([import('rolldown'), import('rolldown/utils')])
    return { build, parseSync, Visitor }
  } catch (cause) {
    const message = 'deploying needs the optional dependency rolldown; run `npm install rolldown`'
    throw new HoldfastError('INVALID_ARGUMENT', message, { cause })
  }
}

/** Whether a file's extension or package.json makes it an ES module. */
export function isDeclaredEsm(file: string): boolean {
  if (!/\.[jt]sx?$/.test(file)) return /\.m[jt]s$/.test(file)
  const [scope] = scopesOf(dirname(file))
  return scope !== undefined && readPackageJson(scope).type === 'module'
}

/** Whether Node.js loads a file with `require`, as it does CommonJS modules and addons. */
export async function isCommonJs(file: string): Promise<boolean> {
  if (extname(file) !== '.js') return /\.(cjs|node)$/.test(file)
  if (isDeclaredEsm(file)) return false
  const { parseSync } = await loadRolldown()
  return !parseSync(file, readFileSync(file, 'utf8')).module.hasModuleSyntax
}

export function referencesOf(file: string): Promise<References> {
  return knownReferences.get(file, () => readReferences(file))
}

async function readReferences(file: string): Promise<References> {
  const { parseSync, Visitor } = await loadRolldown()
  const specifiers = new Set<string>()
  const strings = new Set<string>()
  const paths = new Set<string>()
  const prefixes = new Set<string>()
  const identifiers = new Set<string>()
  const patterns: string[] = []
  // A node is visited before its children, so it can claim a string before that is taken for an ordinary one.
  const claimed = new Set<ESTree.Node>()
  const claim = (node: ESTree.Node | null | undefined, isLoaded: boolean) => {
    if (!isString(node)) return
    claimed.add(node)
    if (isLoaded) specifiers.add(node.value)
  }
  const load = (node: ESTree.Node | undefined) => {
    if (isString(node)) claim(node, true)
    else if (node !== undefined && !isOwnJson(node)) prefixes.add(prefixOf(node))
  }
  new Visitor({
    ImportDeclaration: ({ source, importKind }) => claim(source, importKind !== 'type'),
    ExportNamedDeclaration: ({ source, exportKind }) => claim(source, exportKind !== 'type'),
    ExportAllDeclaration: ({ source, exportKind }) => claim(source, exportKind !== 'type'),
    ImportExpression: ({ source }) => load(source),
    TSExternalModuleReference: ({ expression }) => claim(expression, true),
    CallExpression({ callee, arguments: args }) {
      if (callee.type === 'Identifier' && callee.name === 'require') return load(args[0])
      if (isLoader(callee)) {
        if (!isString(args[0])) load(args[0])
        else if (/^[\w@]/.test(args[0].value)) specifiers.add(args[0].value)
      }
      // These may be the segments of a path, as in join(__dirname, '..', 'logo.png').
      const segments = args.flatMap((arg) => (isString(arg) ? [arg.value] : []))
      if (segments.length > 1) strings.add(segments.join('/'))
    },
    NewExpression({ arguments: [path, base] }) {
      if (isString(path) && base?.type === 'MemberExpression' && base.object.type === 'MetaProperty')
        paths.add(path.value)
    },
    Literal(node) {
      if (isString(node) && !claimed.has(node)) strings.add(node.value)
      if ('regex' in node) patterns.push(node.regex.pattern)
    },
    Identifier: ({ name }) => void identifiers.add(name),
    MetaProperty: ({ meta, property }) => void identifiers.add(`${meta.name}.${property.name}`),
    TemplateElement: ({ value }) => void strings.add(value.raw),
  }).visit(parseSync(file, readFileSync(file, 'utf8')).program)
  const mentions = (extension: RegExp) => [...strings, ...patterns].some((text) => extension.test(text))
  return {
    specifiers,
    strings,
    paths,
    prefixes,
    locatesItself: ['__dirname', '__filename', 'import.meta'].some((name) => identifiers.has(name)),
    listsFiles: [...identifiers].some((name) => /^(readdir|opendir|glob)(Sync)?$/.test(name)),
    readsSources: mentions(/(?<!\.d\\?)\.[cm]?tsx?\b/) && !mentions(/\b[cm]?js\b/),
  }
}

/** Recognizes `require.resolve`, `import.meta.resolve`, `createRequire(…)`, and names such as `_require`. */
function isLoader(callee: ESTree.Node): boolean {
  if (callee.type === 'MemberExpression') return callee.object.type === 'MetaProperty' || isLoader(callee.object)
  if (callee.type === 'CallExpression')
    return callee.callee.type === 'Identifier' && callee.callee.name === 'createRequire'
  return callee.type === 'Identifier' && /(?<!create)require$/i.test(callee.name)
}

function prefixOf(node: ESTree.Node): string {
  if (node.type === 'TemplateLiteral') return node.quasis[0]!.value.raw
  if (node.type === 'BinaryExpression') return prefixOf(node.left)
  return isString(node) ? node.value : ''
}

function isOwnJson(node: ESTree.Node): boolean {
  const isRelativeTemplate = node.type === 'TemplateLiteral' && prefixOf(node).startsWith('.')
  return isRelativeTemplate && node.quasis.at(-1)!.value.raw.endsWith('.json')
}

function isString(node: ESTree.Node | null | undefined): node is ESTree.StringLiteral {
  return node?.type === 'Literal' && typeof node.value === 'string'
}
