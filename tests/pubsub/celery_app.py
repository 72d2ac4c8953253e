"""A Celery application whose task creates a file."""

from pathlib import Path

from celery import Celery

app = Celery("shop", broker="gcpubsub://projects/shop")
app.conf.task_acks_late = True


@app.task(name="touch", bind=True)
def touch(task, path, failures):
    if task.request.retries < failures:
        raise task.retry(countdown=0)
    Path(path).touch()
