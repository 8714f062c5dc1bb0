# Workers for one run, with the raw_exec driver. Keep --jobs equal to `cores`. See docs/how-to/joining-workers.md.
job "flotilla" {
  type = "batch"

  parameterized {
    meta_required = ["runner", "id"]
  }

  group "workers" {
    count = 3

    task "worker" {
      driver = "raw_exec"

      config {
        command = "runner"
        args = [
          "worker", "--join", "${NOMAD_META_runner}", "--join-id", "${NOMAD_META_id}",
          "--join-wait", "60", "--jobs", "2", "--store", "${NOMAD_TASK_DIR}/store",
        ]
      }

      template {
        data        = "FLOTILLA_JOIN_SECRET={{ with nomadVar \"nomad/jobs/flotilla\" }}{{ .secret }}{{ end }}"
        destination = "secrets/join.env"
        env         = true
      }

      resources {
        cores  = 2
        memory = 4096
      }
    }
  }
}
