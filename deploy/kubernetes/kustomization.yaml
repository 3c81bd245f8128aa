# Create the secret holdfast-node before applying this, and run `holdfast init` afterwards. See docs/guides/deploy.md.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: holdfast
resources: [holdfast.yaml, backup.yaml, backup-follow.yaml, runner.yaml]
images:
  - name: holdfast
    newName: registry.example.org/holdfast
    newTag: "0.7.0-dev"
