// The two packages that are built from this source tree. A module is named by its path without an extension.

export const SERVER = {
  name: 'holdfast-server',
  exports: { '.': 'src/server/index', './testing': 'src/testing/index' },
}
