"""One module for each measurement. They share `arguments`, `brokers`, `results` and `system`."""
