import { packageRoot } from '../../common/process/package.js'

/** The folders that stack traces show for the SDK's code. There are none if it is part of the application's bundle. */
export function sdkPaths(): string[] {
  try {
    // The SDK's source maps lead to src/.
    return [`${packageRoot()}/dist/src/`, `${packageRoot()}/src/`]
  } catch {
    return []
  }
}
