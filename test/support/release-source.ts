import { type BundleOptions, bundleApp } from '../../src/platform/deploy/bundle.js'
import type { ReleaseSource } from '../../src/platform/runner/ports.js'

/** Bundles a file, and presents it as a runner would get it from the store. */
export async function releaseSourceOf(file: string, options?: BundleOptions): Promise<ReleaseSource> {
  const { code, chunks, ...bundle } = await bundleApp(file, options)
  return {
    ...bundle,
    app: 'shop',
    release: 1,
    author: '',
    env: {},
    readCode: async () => code,
    openChunks: async () => (hashes) => Promise.all(hashes.map((hash) => chunks!.get(hash)!.read())),
  }
}
