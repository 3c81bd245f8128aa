// Derives the package.json of a package from that of the checkout, and from what the package's files import.
import { SDK, SERVER } from './packages.mjs'
import { missingPeers } from './peers.mjs'

/** `checkout` and `lock` are the contents of the checkout's package.json and package-lock.json. */
export function manifestOf(spec, { checkout, lock }, importedPackages) {
  const installed = [...importedPackages].filter((name) => name !== SDK.name && !isOptionalPeer(spec, checkout, name))
  const needed = new Set([...importedPackages, ...missingPeers(lock, installed)])
  const { version, license, repository, type, engines, os } = checkout
  return {
    name: spec.name,
    version,
    description: spec.description,
    license,
    repository,
    type,
    engines,
    ...(spec === SERVER && { os, bin: checkout.bin, imports: checkout.imports }),
    ...entryPoints(spec),
    ...dependencies(spec, checkout, needed),
  }
}

function entryPoints(spec) {
  const targets = {}
  // TypeScript's `node10` resolution ignores `exports`, and reads `types` and `typesVersions`.
  const subpathTypes = {}
  for (const [subpath, module] of Object.entries(spec.exports)) {
    const file = `./dist/${module}.js`
    // `node` comes first for test runners that imitate a browser inside Node.
    const guard = spec.serverOnly?.includes(subpath) ? { node: file, browser: './src/browser/server-only.js' } : {}
    targets[subpath] = { types: `./dist/${module}.d.ts`, ...guard, default: file }
    if (subpath !== '.') subpathTypes[subpath.slice('./'.length)] = [targets[subpath].types]
  }
  if (spec === SDK) {
    targets['./internal/*'] = './dist/src/*'
    subpathTypes['internal/*'] = ['./dist/src/*']
  }
  targets['./package.json'] = './package.json'
  return {
    main: targets['.'].default,
    types: targets['.'].types,
    typesVersions: { '*': subpathTypes },
    exports: targets,
  }
}

function isOptionalPeer(spec, checkout, name) {
  return spec.optionalPeers.includes(name) || name in checkout.peerDependencies
}

function dependencies(spec, checkout, neededPackages) {
  const fields = {}
  const add = (field, name, value) => {
    fields[field] = { ...fields[field], [name]: value }
  }
  for (const name of [...neededPackages].sort()) {
    if (name === SDK.name) {
      // The server imports the SDK's internals, so it needs exactly this version.
      add('peerDependencies', name, checkout.version)
    } else if (isOptionalPeer(spec, checkout, name)) {
      // npm enforces the range of an optional peer even in a project that never uses the feature that needs it.
      add('peerDependencies', name, '*')
      add('peerDependenciesMeta', name, { optional: true })
    } else {
      const field = ['dependencies', 'optionalDependencies'].find((each) => name in checkout[each])
      if (field === undefined) throw new Error(`${spec.name} needs ${name}; add it to dependencies in package.json`)
      add(field, name, checkout[field][name])
    }
  }
  return fields
}
